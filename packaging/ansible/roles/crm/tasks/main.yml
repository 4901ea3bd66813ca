---
- name: Check the variables
  ansible.builtin.assert:
    that: [crm_cluster_name | length > 0, inventory_hostname in crm_hosts]
    fail_msg: Set crm_cluster_name, and list all hosts of the cluster in crm_hosts.
    quiet: true

- name: Install
  ansible.builtin.import_tasks: install.yml

- name: Form the cluster
  ansible.builtin.import_tasks: form.yml

- name: Apply the configuration
  crm_apply:
    names: "{{ crm_files | map('basename') | list }}"
    contents: "{{ query('ansible.builtin.file', *crm_files) }}"
    secrets: "{{ crm_secrets }}"
    options: "{{ crm_apply_options }}"
  when: crm_files | length > 0 and [inventory_hostname] == crm_running[:1]
