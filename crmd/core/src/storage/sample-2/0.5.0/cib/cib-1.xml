<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="5" num_updates="0" admin_epoch="0" cib-last-written="Fri Jan  8 10:06:07 2027" update-origin="node1" update-client="crm" update-user="root">
  <configuration>
    <crm_config/>
    <nodes>
      <node id="1" uname="node1"/>
      <node id="2" uname="node2"/>
    </nodes>
    <resources>
      <primitive id="lab-power" class="stonith" type="external/lab-power">
        <instance_attributes id="lab-power-instance_attributes">
          <nvpair name="pcmk_delay_max" value="5s" id="lab-power-delay"/>
        </instance_attributes>
      </primitive>
      <group id="g">
        <primitive id="a" class="ocf" provider="crm" type="Dummy">
          <operations>
            <op name="monitor" interval="10s" id="a-monitor-10s"/>
          </operations>
        </primitive>
        <primitive id="b" class="ocf" provider="crm" type="Dummy">
          <meta_attributes id="b-meta_attributes">
            <nvpair name="description" value="&quot;Grüße &amp; &lt;more&gt;&quot;" id="b-meta_attributes-description"/>
          </meta_attributes>
        </primitive>
      </group>
    </resources>
    <constraints/>
  </configuration>
</cib>
<!-- crm snapshot era=2.1 alone=false whole=true acknowledged=0.5:bb2be251fad1180ce63cfca59f62cb0465a69390a60d9a4bb33d2328b32d45cb chain=bb2be251fad1180ce63cfca59f62cb0465a69390a60d9a4bb33d2328b32d45cb links=0.5:bb2be251fad1180ce63cfca59f62cb0465a69390a60d9a4bb33d2328b32d45cb,0.4:00de2525ecd52bdd9b71887d04e445fa0c1ef7d1d9b5fddc7e1d011e1ed477c5,0.3:acbbd4a544ea421ccb03dae9f61574fe0185a3704bd6788c34ef1de3f5775288,0.2:71637413920ff44a0b9ae9c7e8adb6b4dcc3943ca94a7058adfd17067ea81f65,0.1:05038de8fb16ac1b9b3f3f45d17d61345c921477647e79eaa93455ff2bbfc01a,0.0:0000000000000000000000000000000000000000000000000000000000000000 sha256=d7b0c2d6ccefeec9a38ccdb49ed4440f467269b9b2e6143e5824455b04f5f09f -->
