<configuration>
  <crm_config>
    <cluster_property_set id="cib-bootstrap-options">
      <nvpair id="cib-bootstrap-options-have-watchdog" name="have-watchdog" value="false"/>
      <nvpair id="cib-bootstrap-options-dc-version" name="dc-version" value="0.3.0"/>
      <nvpair id="cib-bootstrap-options-cluster-infrastructure" name="cluster-infrastructure" value="corosync"/>
      <nvpair id="cib-bootstrap-options-cluster-name" name="cluster-name" value="sample"/>
      <nvpair name="stonith-enabled" value="false" id="cib-bootstrap-options-stonith-enabled"/>
    </cluster_property_set>
  </crm_config>
  <nodes>
    <node id="1" uname="node1"/>
  </nodes>
  <resources>
    <primitive id="c" class="ocf" provider="crm" type="Dummy">
      <meta_attributes id="c-meta_attributes">
        <nvpair name="target-role" value="Stopped" id="c-meta_attributes-target-role"/>
      </meta_attributes>
    </primitive>
    <group id="g">
      <primitive id="a" class="ocf" provider="crm" type="Dummy">
        <operations>
          <op name="monitor" interval="10s" id="a-monitor-10s"/>
        </operations>
        <meta_attributes id="a-meta_attributes">
          <nvpair name="target-role" value="Stopped" id="a-meta_attributes-target-role"/>
        </meta_attributes>
      </primitive>
      <primitive id="b" class="ocf" provider="crm" type="Dummy">
        <meta_attributes id="b-meta_attributes">
          <nvpair name="description" value="&quot;Grüße &amp; &lt;more&gt;&quot;" id="b-meta_attributes-description"/>
          <nvpair name="target-role" value="Stopped" id="b-meta_attributes-target-role"/>
        </meta_attributes>
      </primitive>
    </group>
  </resources>
  <constraints>
    <rsc_location id="l" rsc="g">
      <rule score="50" id="l-rule">
        <expression operation="eq" attribute="#uname" value="node1" id="l-rule-expression"/>
      </rule>
    </rsc_location>
    <rsc_order id="o" kind="Optional" first="g" then="c"/>
  </constraints>
</configuration>
