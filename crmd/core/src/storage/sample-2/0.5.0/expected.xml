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
    <primitive id="renamed" class="ocf" provider="crm" type="Dummy">
      <meta_attributes id="renamed-meta_attributes">
        <nvpair name="target-role" value="Stopped" id="renamed-meta_attributes-target-role"/>
      </meta_attributes>
    </primitive>
  </resources>
  <constraints>
    <rsc_order id="o" kind="Optional" first="g" then="renamed"/>
  </constraints>
</configuration>
