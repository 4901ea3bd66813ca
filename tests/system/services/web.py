"""Web servers behind an address. Their timeouts are short, so that a hang is recovered within a story."""

from pathlib import Path

from lab import VIP, Client, Host, WebClient

from .backend import Backend
from .service import CHECKED, OWN_LINK, Service


class Nginx(Service):
    """The service of the project's README."""

    resource = "web"
    server = "server"
    agent = "systemd:nginx"
    possible_variations = ("port", "paths", "bound", CHECKED, OWN_LINK)
    program = "/usr/sbin/nginx"
    process = "nginx"
    configuration_file = "/etc/nginx/nginx.conf"
    site_file = "/etc/nginx/sites-available/default"
    user = "www-data"
    unit = "nginx"
    # The readiness checks run every 30 s.
    checking_interval = 35

    def start(self) -> Client:
        port = 8080 if "port" in self.variations else 80
        # Only the node that has the address can bind to it.
        listen = f"{VIP}:{port}" if "bound" in self.variations else port
        root = "/srv/site" if "paths" in self.variations else "/var/www/html"
        log = "/srv/site/access.log" if "paths" in self.variations else "off"

        page = ""
        if CHECKED in self.variations:
            self.backend = Backend(self.lab)
            page = f"location / {{ proxy_pass http://{self.backend.address}:{self.backend.port}; }}"

        for node in self.nodes:
            node.write(f"{root}/index.html", f"{node}\n")
            self.install(node, f"server {{ listen {listen}; root {root}; access_log {log}; {page} }}\n")

        operations = "op monitor interval=10s timeout=20s op start timeout=30s op stop timeout=30s"
        check = self.check(f"http://{VIP}:{port}/")
        meta = f"meta {check}" if check else ""
        self.cluster.configure(f"{self.prepare_address()}primitive server {self.agent} {operations}\ngroup web vip server {meta}\n")
        return WebClient(self.lab, f"{VIP}:{port}")

    def install(self, node: Host, site: str) -> None:
        node.write(self.site_file, site)


class Application(Nginx):
    """A site's own unit, which starts a script in its own directory."""

    agent = "systemd:shop"
    program = "/opt/shop/run.sh"
    configuration_file = site_file = "/opt/shop/shop.conf"
    unit = "shop"

    def install(self, node: Host, site: str) -> None:
        node.write(self.configuration_file, f"user www-data;\nerror_log stderr;\nevents {{}}\nhttp {{ {site} }}\n")
        node.write(self.program, f'#!/bin/sh\nexec /usr/sbin/nginx -c {self.configuration_file} -g "$1"\n', "755")
        node.write(
            "/etc/systemd/system/shop.service",
            "[Service]\nType=forking\nPIDFile=/run/shop.pid\nWorkingDirectory=/opt/shop\nTimeoutStopSec=10\n"
            f'ExecStart={self.program} "pid /run/shop.pid;"\n[Install]\nWantedBy=multi-user.target\n',
        )


class OwnAgent(Application):
    """The same under a site's own agent, which finds its process by the ID of the resource."""

    agent = "ocf:site:shop"
    unit = ""

    def install(self, node: Host, site: str) -> None:
        super().install(node, site)
        node.write("/usr/lib/ocf/resource.d/site/shop", Path(__file__).with_name("shop-agent").read_text(), "755")
