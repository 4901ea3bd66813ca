<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="6" num_updates="2" admin_epoch="0" have-quorum="1" dc-uuid="2" cib-last-written="Fri Jan  8 10:06:07 2027" update-origin="node2" update-client="crmd" update-user="hacluster">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair id="cib-bootstrap-options-have-watchdog" name="have-watchdog" value="false"/>
        <nvpair id="cib-bootstrap-options-dc-version" name="dc-version" value="0.5.0"/>
        <nvpair id="cib-bootstrap-options-cluster-infrastructure" name="cluster-infrastructure" value="corosync"/>
        <nvpair id="cib-bootstrap-options-cluster-name" name="cluster-name" value="core-sample"/>
      </cluster_property_set>
    </crm_config>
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
<!-- crm snapshot era=1002.1 alone=false whole=true acknowledged=0.6:d919ec5f0c310a570ed2f2cb86cf4def9303781637d32a0134c1858783d802d7 chain=d919ec5f0c310a570ed2f2cb86cf4def9303781637d32a0134c1858783d802d7 links=0.6:d919ec5f0c310a570ed2f2cb86cf4def9303781637d32a0134c1858783d802d7,0.5:bb2be251fad1180ce63cfca59f62cb0465a69390a60d9a4bb33d2328b32d45cb,0.4:00de2525ecd52bdd9b71887d04e445fa0c1ef7d1d9b5fddc7e1d011e1ed477c5,0.3:acbbd4a544ea421ccb03dae9f61574fe0185a3704bd6788c34ef1de3f5775288,0.2:71637413920ff44a0b9ae9c7e8adb6b4dcc3943ca94a7058adfd17067ea81f65,0.1:05038de8fb16ac1b9b3f3f45d17d61345c921477647e79eaa93455ff2bbfc01a,0.0:0000000000000000000000000000000000000000000000000000000000000000 served=1799402767592 sha256=8a0f54d002b4af689176375b7830232ae349d4e5e57b6a866f614ad9bfad6412 -->
