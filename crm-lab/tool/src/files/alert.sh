#!/bin/sh
# The lab's stand-in for an alert agent. It logs the alert instead of delivering it.
echo "${CRM_alert_timestamp:-} to=${CRM_alert_recipient:-} ${CRM_alert_kind:-} ${CRM_alert_node:-}" \
    "${CRM_alert_rsc:-} ${CRM_alert_task:-} ${CRM_alert_desc:-}" >> /var/log/alerts.log
