<cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0" crm_feature_set="3.16.2" have-quorum="1" dc-uuid="1" execution-date="1700000000" update-origin="n1">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options" score="10">
        <rule id="cr" boolean-op="and" score="INFINITY">
          <date_expression id="cr-d1" operation="in_range" start="2020-01-01"><duration id="cr-du" years="1" days="3"/></date_expression>
          <date_expression id="cr-d2" operation="gt" start="2020-01-01"/>
          <date_expression id="cr-d3" operation="lt" end="2030-01-01"/>
          <date_expression id="cr-d4" operation="date_spec"><date_spec id="cr-ds" hours="9-16" minutes="1"/></date_expression>
          <date_expression id="cr-d5" operation="in_range" start="2020-01-01" end="2021-01-01"/>
        </rule>
        <nvpair id="cp-1" name="stonith-enabled" value="false"/>
        <nvpair id="cp-2" name="cluster-infrastructure" value="corosync"/>
        <nvpair id-ref="cp-1" name="other"/>
      </cluster_property_set>
      <cluster_property_set id-ref="cib-bootstrap-options"/>
    </crm_config>
    <rsc_defaults>
      <meta_attributes id="rd">
        <rule id="rd-r" score="1"><rsc_expression id="rd-e" class="ocf" type="Dummy"/></rule>
        <nvpair id="rd-1" name="resource-stickiness" value="1"/>
      </meta_attributes>
    </rsc_defaults>
    <op_defaults>
      <meta_attributes id="od">
        <rule id="od-r" score="1"><op_expression id="od-e" name="monitor" interval="10s"/></rule>
        <nvpair id="od-1" name="timeout" value="20s"/>
      </meta_attributes>
    </op_defaults>
    <nodes>
      <node id="1" uname="n1" type="member" description="d" score="5">
        <instance_attributes id="n1-a"><nvpair id="n1-a1" name="standby" value="off"/></instance_attributes>
        <utilization id="n1-u"><nvpair id="n1-u1" name="cpu" value="4"/></utilization>
      </node>
      <node id="2" uname="n2"/>
    </nodes>
    <resources>
      <template id="t" class="ocf" provider="heartbeat" type="Dummy">
        <operations><op id="t-m" name="monitor" interval="10s" timeout="20s"/></operations>
      </template>
      <primitive id="p1" template="t" description="of a template"/>
      <primitive id="p2" class="ocf" provider="pacemaker" type="Stateful">
        <instance_attributes id="p2-i"><nvpair id="p2-i1" name="a" value="b"/><nvpair id-ref="p2-i2"/></instance_attributes>
        <meta_attributes id="p2-m"><nvpair id="p2-m1" name="is-managed" value="true"/></meta_attributes>
        <operations id="p2-o">
          <op id="p2-o1" name="monitor" interval="10s" role="Promoted" on-fail="demote" start-delay="1s" enabled="true" record-pending="false">
            <instance_attributes id="p2-o1-i"><nvpair id="p2-i2" name="depth" value="0"/></instance_attributes>
            <meta_attributes id="p2-o1-m"><nvpair id="p2-o1-m1" name="x" value="y"/></meta_attributes>
          </op>
          <op id="p2-o2" name="monitor" interval="11s" role="Slave" interval-origin="2020-01-01"/>
        </operations>
        <utilization id="p2-u"><nvpair id="p2-u1" name="cpu" value="1"/></utilization>
      </primitive>
      <primitive id="p3" class="systemd" type="nginx"><meta_attributes id-ref="p2-m"/><operations id-ref="p2-o"/></primitive>
      <group id="g"><meta_attributes id="g-m"/><primitive id="g1" class="lsb" type="x"/><primitive id="g2" class="stonith" type="x"/></group>
      <clone id="c"><meta_attributes id="c-m"><nvpair id="c-m1" name="clone-max" value="2"/></meta_attributes><primitive id="c1" class="service" type="x"/></clone>
      <clone id="cg"><group id="cg1"><primitive id="cg2" class="nagios" type="x"/></group></clone>
      <master id="m"><primitive id="m1" class="ocf" provider="x" type="y"/></master>
      <bundle id="b1">
        <docker image="i" replicas="2" replicas-per-host="1" promoted-max="1" run-command="r" network="host" options="o"/>
        <network ip-range-start="10.0.0.1" control-port="3121" host-interface="eth0" host-netmask="24" add-host="false">
          <port-mapping id="b1-p1" port="80" internal-port="8080"/><port-mapping id="b1-p2" range="1-9"/>
        </network>
        <storage><storage-mapping id="b1-s1" source-dir="/a" target-dir="/b" options="rw"/><storage-mapping id="b1-s2" source-dir-root="/a" target-dir="/c"/></storage>
        <primitive id="b1-r" class="ocf" provider="heartbeat" type="Dummy"/>
        <meta_attributes id="b1-m"/>
      </bundle>
      <bundle id="b2"><podman image="i" masters="1"/></bundle>
      <bundle id="b3"><rkt image="i"/></bundle>
    </resources>
    <constraints>
      <rsc_location id="l1" rsc="p1" node="n1" score="100" role="Unpromoted" resource-discovery="exclusive"><lifetime><rule id="l1-r" score="1"><expression id="l1-e" attribute="a" operation="defined"/></rule></lifetime></rsc_location>
      <rsc_location id="l2" rsc-pattern="p.*" node="n1" score="-INFINITY"/>
      <rsc_location id="l3" rsc="p2">
        <rule id="l3-r" score-attribute="ping" boolean-op="or" role="Promoted"><expression id="l3-e" attribute="a" operation="eq" value="1" type="integer" value-source="literal"/><rule id="l3-r2" score="0"><expression id="l3-e2" attribute="b" operation="not_defined"/></rule></rule>
        <rule id-ref="l3-r2"/>
      </rsc_location>
      <rsc_location id="l4" node="n2" score="1"><resource_set id="l4-s"><resource_ref id="p1"/><resource_ref id="p2"/></resource_set></rsc_location>
      <rsc_location id="l5"><resource_set id-ref="l4-s"/><rule id-ref="l3-r2"/></rsc_location>
      <rsc_colocation id="c01" rsc="p1" with-rsc="p2" score="INFINITY" node-attribute="x" rsc-role="Started" with-rsc-role="Promoted" influence="true"/>
      <rsc_colocation id="c02" score="1"><lifetime><rule id-ref="l3-r2"/></lifetime><resource_set id="c02-s" sequential="true" role="Promoted" score="1"><resource_ref id="p1"/></resource_set><resource_set id="c02-s2"><resource_ref id="p2"/></resource_set></rsc_colocation>
      <rsc_order id="o1" first="p1" then="p2" first-action="start" then-action="promote" kind="Mandatory" symmetrical="false" require-all="true"/>
      <rsc_order id="o2" score="0"><resource_set id="o2-s" sequential="false" require-all="false" ordering="listed" action="start" kind="Optional"><resource_ref id="p1"/></resource_set></rsc_order>
      <rsc_ticket id="k1" rsc="p1" ticket="T" rsc-role="Promoted" loss-policy="fence"/>
      <rsc_ticket id="k2" ticket="T"><resource_set id-ref="o2-s"/></rsc_ticket>
    </constraints>
    <fencing-topology>
      <fencing-level id="f1" index="1" target="n1" devices="d1,d2"/>
      <fencing-level id="f2" index="2" target-pattern="n.*" devices="d1"/>
      <fencing-level id="f3" index="1" target-attribute="rack" target-value="1" devices="d1"/>
    </fencing-topology>
    <acls>
      <acl_target id="joe" name="j"><role id="ar"/></acl_target>
      <acl_group id="wheel"><role id="ar"/></acl_group>
      <acl_role id="ar" description="d"><acl_permission id="ap1" kind="read" xpath="/cib" description="d"/><acl_permission id="ap2" kind="write" reference="p1"/><acl_permission id="ap3" kind="deny" object-type="nvpair" attribute="value"/></acl_role>
    </acls>
    <tags><tag id="tg"><obj_ref id="p1"/><obj_ref id="nosuch"/></tag></tags>
    <alerts>
      <alert id="a1" path="/bin/true" description="d">
        <select><select_attributes><attribute id="a1-s" name="standby"/></select_attributes><select_fencing/><select_nodes/><select_resources/></select>
        <meta_attributes id="a1-m"><rule id="a1-r" score="1"><expression id="a1-e" attribute="a" operation="defined"/></rule><nvpair id="a1-m1" name="timeout" value="5s"/></meta_attributes>
        <instance_attributes id="a1-i"/>
        <recipient id="a1-r1" value="x" description="d"><meta_attributes id="a1-r1-m"/></recipient>
      </alert>
    </alerts>
  </configuration>
  <status><node_state id="1" uname="n1" anything="goes"><whatever/></node_state></status>
</cib>
