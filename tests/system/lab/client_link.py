"""A second interface for a service's address, which can fail while the cluster's link works."""

from .machines import Host

CLIENT_LINK = "clients"
# Commands for a host. This kind of interface would still receive without a carrier.
UNPLUG = (
    f"ip link set {CLIENT_LINK} protodown on && nft 'add table ip unplugged;"
    f" add chain ip unplugged input {{ type filter hook input priority 0; iifname {CLIENT_LINK} drop; }}'"
)
PLUG = f"nft 'add table ip unplugged; delete table ip unplugged' && ip link set {CLIENT_LINK} protodown off"


def add_client_link(host: Host, address: str) -> None:
    """It returns after each boot. Give the address the prefix length 32, so that the host's routes stay as they are."""
    # Only this interface speaks for the address, and for no other, as if it were on another network.
    rules = f"""table arp clients {{
        chain input {{
            type filter hook input priority 0
            iifname eth0 arp daddr ip {address} drop
            iifname {CLIENT_LINK} arp daddr ip != {address} drop
        }}
        chain output {{
            type filter hook output priority 0
            oifname eth0 arp saddr ip {address} arp saddr ip set {host.address}
        }}
    }}
    """
    unit = f"""[Unit]
        Before=crm.service pacemaker.service
        [Service]
        Type=oneshot
        RemainAfterExit=yes
        ExecStart=nft -f /etc/client-link.nft
        ExecStart=ip link add link eth0 name {CLIENT_LINK} address 02:00:00:00:01:1{host.number} up type macvlan mode bridge
        [Install]
        WantedBy=multi-user.target
    """
    host.write("/etc/client-link.nft", rules)
    host.write("/etc/systemd/system/client-link.service", unit)
    host.run("systemctl enable --now client-link || { journalctl -u client-link; false; }")
