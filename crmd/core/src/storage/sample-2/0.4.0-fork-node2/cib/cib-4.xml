<cib crm_feature_set="3.16.1" validate-with="pacemaker-4.0" epoch="2" num_updates="3" admin_epoch="0" have-quorum="1" dc-uuid="1" cib-last-written="Sun Jan  3 00:36:34 2027" update-origin="node1" update-client="crm" update-user="root">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair id="cib-bootstrap-options-have-watchdog" name="have-watchdog" value="false"/>
        <nvpair id="cib-bootstrap-options-dc-version" name="dc-version" value="0.4.0"/>
        <nvpair id="cib-bootstrap-options-cluster-infrastructure" name="cluster-infrastructure" value="corosync"/>
        <nvpair id="cib-bootstrap-options-cluster-name" name="cluster-name" value="sample"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="node1"/>
    </nodes>
    <resources/>
    <constraints/>
  </configuration>
</cib>
<!-- crm snapshot era=2.1 alone=false whole=true acknowledged=0.2:86732ec9bd13c934cf57bb939536102d08297131e42eadf3f71781c65ebbe061 chain=86732ec9bd13c934cf57bb939536102d08297131e42eadf3f71781c65ebbe061 links=0.2:86732ec9bd13c934cf57bb939536102d08297131e42eadf3f71781c65ebbe061,0.1:db40c8e8f98838e0900efed6f1ebf0b90e6b67ddca88c0389bbb2052d51fe2dc,0.0:0000000000000000000000000000000000000000000000000000000000000000 sha256=38a8fb081e08696ca653508c8f77b6656875a7cbfaa6b0d3cd79fe586a410043 -->
