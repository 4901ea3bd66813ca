<cib crm_feature_set="3.16.1" validate-with="pacemaker-4.0" epoch="10" num_updates="0" admin_epoch="0" cib-last-written="Sun Jan  3 00:38:07 2027" update-origin="node1" update-client="crm" update-user="root" have-quorum="1" dc-uuid="1">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair id="cib-bootstrap-options-have-watchdog" name="have-watchdog" value="false"/>
        <nvpair id="cib-bootstrap-options-dc-version" name="dc-version" value="0.4.0"/>
        <nvpair id="cib-bootstrap-options-cluster-infrastructure" name="cluster-infrastructure" value="corosync"/>
        <nvpair id="cib-bootstrap-options-cluster-name" name="cluster-name" value="sample"/>
        <nvpair name="stonith-enabled" value="true" id="cib-bootstrap-options-stonith-enabled"/>
        <nvpair name="no-quorum-policy" value="stop" id="cib-bootstrap-options-no-quorum-policy"/>
        <nvpair name="batch-limit" value="8" id="cib-bootstrap-options-batch-limit"/>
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
<!-- crm snapshot era=2002.1 alone=false whole=true acknowledged=0.10:2c12f4106afdd1b790bede90b187e9ad97721804e0d5f6691ae6a9cc3f4da224 chain=2c12f4106afdd1b790bede90b187e9ad97721804e0d5f6691ae6a9cc3f4da224 links=0.10:2c12f4106afdd1b790bede90b187e9ad97721804e0d5f6691ae6a9cc3f4da224,0.9:d5e24bbfdc001b7026762c2107c8d96d448bf0d93fe8a3c6930c219a7802ccd4,0.8:4685494706f6360d08bc1a83cf0a80a5b53bf017d29d4389cbb7e09ee49e7af3,0.7:5010a972b77c462c6ada4091ce15ae5ca7fccbf3f830ec8313dd0a0f9b3cbe8f,0.6:6629accfe43ae3fa724fb05ce28997009f38f0ca86388b0e7c579d303e8c9ee2,0.5:3af9e152cd19eb24aba514ed915487cab58eda86366b5e02c3d46ea9126f9a85,0.4:85edc1b4e344c0223007d35915475171cddc0fd406e6e96e1edbe96f7d92f125,0.3:667be60c1ebe926f96f25d420d3437661e5194386e6e63705392975e03426016,0.2:86732ec9bd13c934cf57bb939536102d08297131e42eadf3f71781c65ebbe061,0.1:db40c8e8f98838e0900efed6f1ebf0b90e6b67ddca88c0389bbb2052d51fe2dc,0.0:0000000000000000000000000000000000000000000000000000000000000000 sha256=5cf6c81fd3c229ef4b74de3ac8f7d1c17b01c5a7a9d59b78c240f27f62066da7 -->
