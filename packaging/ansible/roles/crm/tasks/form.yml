---
- name: Look for cluster.conf
  ansible.builtin.stat:
    path: /etc/crm/cluster.conf
    get_checksum: false
    get_mime: false
    get_attributes: false
  register: crm_conf

# A host that is unreachable or outside --limit may be a member, and a second cluster would run every service twice.
- name: Check that no other host may have the cluster
  ansible.builtin.assert:
    that: crm_exists or none not in crm_has_conf
    fail_msg: No host of this run is in a cluster. To create one, run the role on all of crm_hosts.
    quiet: true

# On a member, init only compares the settings, so it also runs in check mode.
- name: Create the cluster, or verify the membership
  ansible.builtin.command:
    argv: "{{ ['crm', '--json', 'cluster', 'init', 'name=' ~ crm_cluster_name] + crm_address_argument }}"
  check_mode: false
  register: crm_init
  changed_when: crm_init.rc == 0 and (crm_init.stdout | from_json).changed
  when: crm_conf.stat.exists or (not crm_exists and inventory_hostname == crm_hosts[0] and not ansible_check_mode)

- name: Note this node's state
  ansible.builtin.set_fact:
    crm_node: "{{ crm_init.stdout | default('{}') | from_json }}"

- name: Check that the cluster runs
  ansible.builtin.assert:
    that: crm_running | length > 0
    fail_msg: The cluster is not running on any host of this run. Start it with 'crm cluster start'.
    quiet: true
  when: crm_exists or not ansible_check_mode

- name: Report a new node
  ansible.builtin.debug:
    msg: "{{ inventory_hostname }} would become a node of the cluster {{ crm_cluster_name }}"
  changed_when: true
  when: ansible_check_mode and not crm_node

- name: Join the cluster
  when: not ansible_check_mode and not crm_node
  block:
    - name: Make a token
      ansible.builtin.command: crm --json cluster token
      delegate_to: "{{ crm_running | first }}"
      register: crm_token
      changed_when: true
      no_log: true

    # The hosts take turns, because the node list changes by one node at a time. Ansible logs arguments, but not the environment.
    - name: Join
      ansible.builtin.shell: >-
        crm cluster join {{ hostvars[crm_running | first].crm_node.addresses | first | quote }} --token "$TOKEN"
        {{ crm_address_argument | map('quote') | join }}
      environment:
        TOKEN: "{{ (crm_token.stdout | from_json).token }}"
      throttle: 1
      changed_when: true
