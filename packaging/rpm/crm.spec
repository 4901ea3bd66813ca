# packaging/rpm/build packages an existing executable with this file. To compile from a source archive instead, run
# 'rpmbuild -ba crm.spec'; Cargo downloads the dependencies.

# Build crm-for-corosync, which replaces only Pacemaker.
%bcond_with corosync
# The archive contains target/release/crm.
%bcond_with prebuilt

%{!?crm_version:%global crm_version 0.5.0}
# The releases whose commands ours follow. pcs requires a minimum version of each.
%global pacemaker_version 3.0.0
%global corosync_version 3.1.7

%global units crm.service crm-remoted.service crm-metrics.service crm-web.service
# Holds files of the replaced packages during the transaction.
%global saved /var/lib/rpm-state/crm

# Cargo strips the executable, and packaging/stage compresses the manual pages.
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none

Name:           crm%{?with_corosync:-for-corosync}
Version:        %{crm_version}
Release:        1%{?dist}
Summary:        Cluster resource manager: shell, daemon and agents in one executable
License:        GPL-2.0-or-later
Source0:        crm-%{version}.tar.gz

%if %{without prebuilt}
BuildRequires:  cargo >= 1.95
BuildRequires:  gcc
BuildRequires:  gzip
%endif
Requires:       /usr/sbin/groupadd
Requires:       /usr/sbin/useradd
Recommends:     resource-agents
Recommends:     (fence-agents-all or fence-agents)

Obsoletes:      pacemaker < 4
Obsoletes:      pacemaker-cli < 4
Provides:       pacemaker = %{pacemaker_version}
Provides:       pacemaker%{?_isa} = %{pacemaker_version}
Provides:       pacemaker-cli = %{pacemaker_version}
Provides:       pacemaker-cli%{?_isa} = %{pacemaker_version}
Provides:       pcmk-cluster-manager = %{pacemaker_version}
Provides:       pcmk-cluster-manager%{?_isa} = %{pacemaker_version}
# Its /usr/sbin/crm would precede ours in root's PATH, and rpm cannot divert a file.
Obsoletes:      crmsh < 6
Provides:       crmsh = 5.0.0
%if %{with corosync}
Requires:       corosync >= 3.1
Provides:       crm = %{version}-%{release}
Conflicts:      crm
%else
Obsoletes:      corosync < 4
Provides:       corosync = %{corosync_version}
Provides:       corosync%{?_isa} = %{corosync_version}
%endif

%description
Keeps services running on a group of machines: it starts, monitors and moves
them, fences failed machines, and accepts the configuration, agents and
commands of Pacemaker, Corosync and crmsh.

%prep
%setup -q -n crm-%{version}

%build
%if %{without prebuilt}
cargo build --release --locked
%endif

%install
packaging/stage rpm %{name} target/release/crm %{buildroot}
install -d %{buildroot}/etc/crm
install -D -m 644 /dev/null %{buildroot}/etc/pam.d/crm-web
(cd %{buildroot} && find usr ! -type d ! -path 'usr/share/doc/*' -printf '/%%p\n') > files.list

%pre
# Refuse to replace a release before 0.5 while its daemon is running, as packaging/debian/preinst does.
is_running() {
    # A member's daemon holds this lock, whether or not systemd has started it.
    if [ -e /run/crm/crmd.lock ] && ! flock --nonblock /run/crm/crmd.lock true; then
        return 0
    fi
    [ -d /run/systemd/system ] && systemctl is-active crm.service crm-remoted.service | grep -qvxE 'inactive|failed|unknown'
}
installed=$(/usr/bin/crm --version 2> /dev/null) || :
case $1:$installed in
1:*) ;;
*:'crm 0.'[1-4].*)
    if is_running; then
        cat >&2 << END
crm: release ${installed#crm } is running here, and cannot form a cluster with this one. Nothing was changed.
crm: Either upgrade all nodes to release 0.5 first, one at a time, or stop the cluster on all nodes and then upgrade them.
crm: 'crm cluster stop' stops it on a member, and 'systemctl stop crm-remoted' on a remote node.
END
        exit 1
    fi
    ;;
esac

if [ "$1" = 1 ]; then
    # Stop the replaced daemons while their commands, which agents and units call, are still their own.
    if [ -d /run/systemd/system ]; then
        for unit in pacemaker.service %{!?with_corosync:corosync.service}; do
            if [ ! -L /usr/lib/systemd/system/$unit ] && systemctl --quiet is-active $unit; then
                systemctl stop $unit || exit 1
            fi
        done
    fi
    # rpm erases these with pacemaker-cli, but the cluster still needs them.
    rm -rf %{saved}
    mkdir -p %{saved}
    for file in /etc/sysconfig/pacemaker /usr/lib/ocf/resource.d/pacemaker/*; do
        [ ! -f "$file" ] || cp -p --parents "$file" %{saved} || exit 1
    done
fi

# Not in post: the files of the replaced packages exist until the end of the transaction.
%posttrans
set -e
/usr/lib/crm/neighbours add

for copy in %{saved}/etc/sysconfig/pacemaker %{saved}/usr/lib/ocf/resource.d/pacemaker/*; do
    file=${copy#%{saved}}
    # An agent that is built in needs no file.
    if [ -f "$copy" ] && [ ! -e "$file" ] && ! /usr/bin/crm agent pacemaker "${file##*/}" meta-data > /dev/null 2>&1; then
        mkdir -p "$(dirname "$file")"
        cp -p "$copy" "$file"
        echo "crm: kept $file"
    fi
done
rm -rf %{saved}

# Red Hat's family has password-auth; SUSE has common-auth and common-account.
auth=common-auth account=common-account
[ ! -e /etc/pam.d/password-auth ] || auth=password-auth account=password-auth
if [ ! -e /etc/pam.d/crm-web ] || { [ $auth != password-auth ] && grep -q "include password-auth" /etc/pam.d/crm-web; }; then
    cat > /etc/pam.d/crm-web << END
# Logins to the web console of crm. The console itself requires root or the group haclient.
auth    include $auth
account include $account
END
    chmod 644 /etc/pam.d/crm-web
fi

if selinuxenabled 2> /dev/null; then
    semodule --priority 200 --install /usr/share/selinux/packages/crm.cil && restorecon -Ri /run/crm ||
        echo "crm: the SELinux module is not installed, so DRBD's fence handler may be denied" >&2
fi

if [ -d /run/systemd/system ]; then
    systemctl daemon-reload
    /usr/lib/crm/restart-units systemctl
fi

%preun
if [ "$1" = 0 ]; then
    if [ -d /run/systemd/system ]; then
        # A failure aborts the removal: the executable must stay while the node runs resources.
        systemctl stop %{units} || exit 1
        systemctl --quiet disable %{units}
    fi
    /usr/lib/crm/neighbours remove
fi

%postun
if [ "$1" = 0 ]; then
    ! selinuxenabled 2> /dev/null || semodule --priority 200 --remove crm || :
    rm -f /run/systemd/system/*.d/zz-crm.conf
    [ ! -d /run/systemd/system ] || systemctl daemon-reload || :
fi

%files -f files.list
%doc /usr/share/doc/%{name}
%dir /etc/crm
%dir /usr/lib/crm
%dir /usr/share/ansible/roles/crm
%dir /usr/share/ansible/roles/crm/*
%dir /usr/lib/systemd/system/crm.service.requires
%if %{with corosync}
%dir /usr/lib/systemd/system/crm.service.d
%endif
%config(noreplace) /etc/logrotate.d/crm
%config(noreplace) /etc/needrestart/conf.d/crm.conf
%ghost %config(noreplace) /etc/pam.d/crm-web
