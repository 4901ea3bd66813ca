<cib validate-with="pacemaker-1.3" admin_epoch="0" epoch="1" num_updates="0" remote-tls-port="0" remote-clear-port="1" no-quorum-panic="true">
  <configuration>
    <crm_config>
      <cluster_property_set id="options">
        <nvpair id="cp-1" name="no_quorum_policy" value="ignore"/>
        <nvpair id="cp-2" name="default-resource-stickiness" value="1"/>
        <nvpair id="cp-3" name="cluster-infrastructure" value="cman"/>
      </cluster_property_set>
    </crm_config>
    <nodes><node id="1" uname="n1" type="normal"/><node id="2" uname="n2" type="ping"/></nodes>
    <resources>
      <template id="t" class="ocf" provider="heartbeat" type="Dummy"/>
      <primitive id="p1" class="ocf" provider="heartbeat" type="Dummy">
        <operations><op id="p1-m" name="monitor" interval="10s" requires="quorum" role="Master" on-fail="standby"><instance_attributes id="p1-m-i"><nvpair id="p1-m-i1" name="timeout" value="3s"/></instance_attributes></op></operations>
        <meta_attributes id="p1-a"><nvpair id="p1-a1" name="isolation" value="x"/></meta_attributes>
      </primitive>
      <primitive id="p2" class="stonith" type="x"><instance_attributes id="p2-a"><nvpair id="p2-a1" name="pcmk_off_cmd" value="x"/></instance_attributes></primitive>
      <primitive id="p3" template="t"/>
    </resources>
    <constraints>
      <rsc_location id="l1" rsc="p1"><rule id="l1-r" score="1"><expression id="l1-e" attribute="a" operation="eq" value="1" type="version"/><date_expression id="l1-d" operation="in_range" start="2020-01-01"><duration id="l1-du" hours="1" moon="3" yearsdays="1"/></date_expression></rule></rsc_location>
      <rsc_colocation id="c1" rsc="p1" with-rsc="p2" score-attribute="x" rsc-role="Master"/>
      <rsc_order id="o1" first="p1" then="p2" score="INFINITY"/>
      <rsc_ticket id="k1" rsc="p1" ticket="T"/>
    </constraints>
    <acls>
      <acl_user id="joe"><role_ref id="r"/></acl_user>
      <acl_user id="jane"><read id="u1" xpath="/cib"/><deny id="u2" tag="nvpair" ref="p1" attribute="value"/></acl_user>
      <acl_role id="r"><write id="r1" ref="p1"/><read id="r2" tag="nvpair"/></acl_role>
    </acls>
    <fencing-topology><fencing-level id="f1" index="1" target="n1" devices="p2"/></fencing-topology>
    <tags><tag id="tg"><obj_ref id="p1"/></tag></tags>
  </configuration>
</cib>
