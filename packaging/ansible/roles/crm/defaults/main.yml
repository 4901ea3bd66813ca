---
# Required: the name of the cluster, and the inventory names of all its hosts, such as "{{ groups['web'] }}".
crm_cluster_name: ""
crm_hosts: []

# The .deb or RPM on the control machine. If empty, the package crm is installed from the host's repositories.
crm_package: ""
# Further packages, such as resource-agents and fence-agents.
crm_extra_packages: []

# This host's address for cluster traffic. If empty, crm chooses one.
crm_address: ""

# The files for 'crm apply', on the control machine. If there are none, the configuration is left alone.
crm_files: []
# The values of ${env:NAME} in these files, by name.
crm_secrets: {}
# The options of 'crm apply', such as --prune, --no-disruption and --rollback-on-failure.
crm_apply_options: [--wait]
