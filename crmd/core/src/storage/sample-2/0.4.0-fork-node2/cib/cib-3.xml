<cib crm_feature_set="3.16.1" validate-with="pacemaker-4.0" epoch="4" num_updates="0" admin_epoch="0" have-quorum="1" dc-uuid="1" cib-last-written="Sun Jan  3 00:36:36 2027" update-origin="node1" update-client="crm" update-user="root">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair id="cib-bootstrap-options-have-watchdog" name="have-watchdog" value="false"/>
        <nvpair id="cib-bootstrap-options-dc-version" name="dc-version" value="0.4.0"/>
        <nvpair id="cib-bootstrap-options-cluster-infrastructure" name="cluster-infrastructure" value="corosync"/>
        <nvpair id="cib-bootstrap-options-cluster-name" name="cluster-name" value="sample"/>
        <nvpair name="stonith-enabled" value="false" id="cib-bootstrap-options-stonith-enabled"/>
        <nvpair name="no-quorum-policy" value="ignore" id="cib-bootstrap-options-no-quorum-policy"/>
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
</cib>
<!-- crm snapshot era=2.1 alone=false whole=true acknowledged=0.4:85edc1b4e344c0223007d35915475171cddc0fd406e6e96e1edbe96f7d92f125 chain=85edc1b4e344c0223007d35915475171cddc0fd406e6e96e1edbe96f7d92f125 links=0.4:85edc1b4e344c0223007d35915475171cddc0fd406e6e96e1edbe96f7d92f125,0.3:667be60c1ebe926f96f25d420d3437661e5194386e6e63705392975e03426016,0.2:86732ec9bd13c934cf57bb939536102d08297131e42eadf3f71781c65ebbe061,0.1:db40c8e8f98838e0900efed6f1ebf0b90e6b67ddca88c0389bbb2052d51fe2dc,0.0:0000000000000000000000000000000000000000000000000000000000000000 sha256=bbd7b6be2db20110a263b863660feb059bb06255223d87d7568c381710279a4c -->
