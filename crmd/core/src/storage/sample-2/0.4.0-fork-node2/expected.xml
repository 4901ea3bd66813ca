<configuration>
  <crm_config>
    <cluster_property_set id="cib-bootstrap-options">
      <nvpair id="cib-bootstrap-options-have-watchdog" name="have-watchdog" value="false"/>
      <nvpair id="cib-bootstrap-options-dc-version" name="dc-version" value="0.4.0"/>
      <nvpair id="cib-bootstrap-options-cluster-infrastructure" name="cluster-infrastructure" value="corosync"/>
      <nvpair id="cib-bootstrap-options-cluster-name" name="cluster-name" value="sample"/>
      <nvpair name="stonith-enabled" value="true" id="cib-bootstrap-options-stonith-enabled"/>
      <nvpair name="no-quorum-policy" value="stop" id="cib-bootstrap-options-no-quorum-policy"/>
      <nvpair name="batch-limit" value="2" id="cib-bootstrap-options-batch-limit"/>
    </cluster_property_set>
  </crm_config>
  <nodes>
    <node id="1" uname="node1"/>
    <node id="2" uname="node2"/>
  </nodes>
  <resources>
    <primitive id="fence" class="stonith" type="fence_hosts">
      <instance_attributes id="fence-instance_attributes">
        <nvpair name="pcmk_host_list" value="node1,node2" id="fence-instance_attributes-pcmk_host_list"/>
      </instance_attributes>
    </primitive>
    <primitive id="a" class="ocf" provider="crm" type="Dummy">
      <operations>
        <op name="monitor" interval="10s" id="a-monitor-10s"/>
      </operations>
    </primitive>
  </resources>
  <constraints/>
</configuration>
