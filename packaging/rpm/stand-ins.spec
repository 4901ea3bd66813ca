# Stand-ins for a distribution's packages, for tests/system/scenes/hosts/test_packages.py. They have the relations, the scriptlets
# and some file names of the real ones. The macro "libraries" lists what the base system provides.
Name:      base
Version:   2.1.7
Release:   1
Summary:   Stand-in
License:   GPL-2.0-or-later
Provides:  /bin/sh /usr/sbin/groupadd /usr/sbin/useradd %{libraries}
AutoReqProv: no
%global __os_install_post %{nil}
%description
Stand-in.

%package -n corosync
Summary:   Stand-in
Version:   3.1.8
%description -n corosync
Stand-in.

%package -n pacemaker-cli
Summary:   Stand-in
Version:   2.1.7
%description -n pacemaker-cli
Stand-in.

%package -n pacemaker
Summary:   Stand-in
Version:   2.1.7
Requires:  corosync >= 2.0.0, pacemaker-cli = 2.1.7-1
Provides:  pcmk-cluster-manager = 2.1.7-1
%description -n pacemaker
Stand-in.

%package -n pcs
Summary:   Stand-in
Requires:  pcmk-cluster-manager >= 2.1.0, pacemaker-cli >= 2.1.0, (corosync >= 3.0 if pacemaker)
%description -n pcs
Stand-in.

%package -n crmsh
Summary:   Stand-in
Version:   4.6.0
Requires:  pacemaker-cli
%description -n crmsh
Stand-in.

%install
cd %{buildroot}
for file in usr/sbin/{crm,crm_mon,cibadmin,crm_attribute,pacemakerd,corosync,corosync-quorumtool} \
    usr/libexec/pacemaker/pacemaker-fenced usr/lib/ocf/resource.d/pacemaker/{attribute,Dummy}; do
    printf '#!/bin/sh\necho stand-in\n' | install -D /dev/stdin $file
done
echo '# settings' | install -D -m 644 /dev/stdin etc/sysconfig/pacemaker
for unit in corosync pacemaker; do
    install -D -m 644 /dev/stdin usr/lib/systemd/system/$unit.service << END
[Service]
ExecStart=/bin/sleep infinity
ExecStop=/bin/sh -c 'crm_attribute --version > /run/$unit.stopped'
[Install]
WantedBy=multi-user.target
END
done

%preun -n corosync
[ "$1" != 0 ] || systemctl --no-reload disable --now corosync.service

%preun -n pacemaker
[ "$1" != 0 ] || systemctl --no-reload disable --now pacemaker.service

%files

%files -n corosync
/usr/sbin/corosync*
/usr/lib/systemd/system/corosync.service

%files -n pacemaker-cli
%config(noreplace) /etc/sysconfig/pacemaker
/usr/sbin/crm_*
/usr/sbin/cibadmin
/usr/lib/ocf/resource.d/pacemaker

%files -n pacemaker
/usr/sbin/pacemakerd
/usr/libexec/pacemaker
/usr/lib/systemd/system/pacemaker.service

%files -n pcs

%files -n crmsh
/usr/sbin/crm
