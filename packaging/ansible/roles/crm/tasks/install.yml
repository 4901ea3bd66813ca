---
- name: Install packages from the repositories
  ansible.builtin.package:
    name: "{{ crm_extra_packages + ([] if crm_package else ['crm']) }}"
  when: crm_extra_packages | length > 0 or crm_package | length == 0

- name: Install the package file
  when: crm_package | length > 0
  vars:
    crm_is_deb: "{{ crm_package.endswith('.deb') }}"
    crm_copy: /var/cache/crm-package.{{ 'deb' if crm_is_deb else 'rpm' }}
  block:
    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ crm_package }}"
        dest: "{{ crm_copy }}"
        mode: "0644"
      diff: false
      register: crm_copied

    # An upgrade restarts the daemon, so the hosts take turns.
    - name: Install the .deb
      ansible.builtin.apt:
        deb: "{{ crm_copy }}"
      throttle: 1
      when: crm_is_deb and not (ansible_check_mode and crm_copied is changed)

    - name: Install the RPM
      ansible.builtin.package:
        name: "{{ crm_copy }}"
        disable_gpg_check: true
      throttle: 1
      when: not crm_is_deb and not (ansible_check_mode and crm_copied is changed)
