# What tests/tools/playbooks runs.
- hosts: all
  gather_facts: true
  gather_subset: [min]
  vars:
    ansible_python_interpreter: /usr/bin/python3
    # The role has no lists of its own for Debian.
    __ha_cluster_role_essential_packages: [pcs, openssl]
    __ha_cluster_fullstack_node_packages: [corosync, pacemaker]
    __ha_cluster_services: [corosync, pacemaker]
    ha_cluster_fence_agent_packages: []
    ha_cluster_enable_repos: false
    ha_cluster_cluster_name: web
    ha_cluster_hacluster_password: secret
    ha_cluster_cluster_properties:
      - attrs: [{name: stonith-enabled, value: "false"}]
    ha_cluster_resource_primitives:
      - id: address
        agent: ocf:crm:IPaddr2
        instance_attrs: [{attrs: [{name: ip, value: 192.0.2.100}]}]
      - {id: app, agent: "ocf:crm:Dummy"}
    ha_cluster_resource_groups:
      - {id: web, resource_ids: [address, app]}
    ha_cluster_constraints_location:
      - {resource: {id: web}, node: node2}
  roles:
    - "{{ role }}"
  # Small roles, such as sbitio/pacemaker, name the package and the service and ask pcs before they change something.
  tasks:
    - name: The package
      ansible.builtin.apt: {name: pacemaker}
    - name: The service
      ansible.builtin.service: {name: pacemaker, state: started, enabled: true}
    - name: A resource and a property
      ansible.builtin.shell: |
        pcs resource config app > /dev/null || { pcs resource create app ocf:crm:Dummy && echo changed; }
        pcs property config stonith-enabled | grep -q false || { pcs property set stonith-enabled=false && echo changed; }
      register: asked
      changed_when: asked.stdout != ""
      run_once: true
