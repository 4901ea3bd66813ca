---
# Of crm_hosts: whether each has a cluster.conf, and whether its daemon runs; none if this run has not reached it.
crm_has_conf: "{{ crm_hosts | map('extract', hostvars, ['crm_conf', 'stat', 'exists']) | map('default', none) | list }}"
crm_is_running: "{{ crm_hosts | map('extract', hostvars, ['crm_node', 'running']) | map('default', none) | list }}"

crm_exists: "{{ true in crm_has_conf }}"
crm_running: "{{ crm_hosts | zip(crm_is_running) | selectattr(1) | map('first') | list }}"
crm_address_argument: "{{ ['address=' ~ crm_address] if crm_address else [] }}"
