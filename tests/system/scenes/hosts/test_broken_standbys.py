"""However the standby of an application is broken, a waited standby of the active node leaves the clients served."""

import time
from itertools import pairwise

import pytest
from lab import VIP, LabTest, WebClient

pytestmark = pytest.mark.long

# Like many applications, it needs some time before it finds that its port is taken.
APPLICATION = """import configparser, ctypes, http.server, os, time
import shop_extension

ctypes.CDLL("/opt/shop/lib/libshop.so")
with open("/var/log/shop/shop.log", "a") as log:
    log.write(os.environ["SHOP_NAME"] * 10000)
settings = configparser.ConfigParser()
settings.read("/etc/shop.ini")
port = settings.getint("shop", "port")

time.sleep(3)
http.server.HTTPServer(("127.0.0.1", port), http.server.SimpleHTTPRequestHandler).serve_forever()
"""
UNIT = """[Service]
User=shop
EnvironmentFile=/etc/default/shop
WorkingDirectory=/opt/shop/current
ExecStart=/usr/bin/python3 -B /opt/shop/current/shop.py
"""
SITE = """server {
    listen 80;
    listen 443 ssl;
    ssl_certificate /etc/ssl/shop.crt;
    ssl_certificate_key /etc/ssl/shop.key;
    location / { proxy_pass http://127.0.0.1:8000; }
}
"""
CONFIGURATION = f"""primitive vip IPaddr2 params ip={VIP} op monitor interval=10s
primitive app systemd:shop op monitor interval=10s op start timeout=30s op stop timeout=100s
primitive proxy systemd:nginx op monitor interval=10s op start timeout=30s op stop timeout=100s
group web vip app proxy meta resource-stickiness=100 check=http://{VIP}/
location home web 10: node1
"""
OCCUPY_PORT = "import socket, signal; server = socket.create_server(('127.0.0.1', 8000)); signal.pause()"


def replaced(path: str, command: str) -> tuple[str, str]:
    """Returns commands that damage a file, and that restore it."""
    return f"cp -a {path} /root/saved && {command} {path}", f"rm -f {path} && mv /root/saved {path}"


FAULTS = {
    "missing package": replaced("/opt/shop/1/shop_extension.py", "rm"),
    "missing library": replaced("/opt/shop/lib/libshop.so", "rm"),
    "log of root": replaced("/var/log/shop/shop.log", "chown root"),
    "missing user": ("usermod -l other shop", "usermod -l shop other"),
    "dangling link": replaced("/opt/shop/current", "ln -sfn 2"),
    "typo in the application's file": replaced("/etc/shop.ini", "sed -i s/port/prot/"),
    "missing variable": replaced("/etc/default/shop", "truncate -s 0"),
    "typo in nginx's file": replaced("/etc/nginx/sites-available/default", "sed -i 's/80;/80/'"),
    "wrong key": replaced("/etc/ssl/shop.key", "openssl genrsa -out"),
    "taken port": (f'systemd-run --unit=occupant python3 -c "{OCCUPY_PORT}"', "systemctl stop occupant"),
    "full disk": ("cat /dev/zero > /var/fill || true", "rm /var/fill"),
}


class BrokenStandbys(LabTest):
    @classmethod
    def prepare(cls) -> None:
        super().prepare()
        for host in cls.hosts:
            host.write("/opt/shop/1/shop.py", APPLICATION)
            host.write("/opt/shop/1/shop_extension.py", "")
            host.write("/etc/shop.ini", "[shop]\nport = 8000\n")
            host.write("/etc/default/shop", "SHOP_NAME=shop\n")
            host.write("/etc/systemd/system/shop.service", UNIT)
            host.write("/etc/nginx/sites-available/default", SITE)

            host.apt_install("openssl")
            host.run("useradd --system shop && ln -s 1 /opt/shop/current && systemctl daemon-reload")
            host.run("install -D /lib/*/libz.so.1 /opt/shop/lib/libshop.so")
            host.run("install -D -o shop -m 644 /dev/null /var/log/shop/shop.log")
            host.run("openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=shop -keyout /etc/ssl/shop.key -out /etc/ssl/shop.crt")
        cls.hosts[0].run("crm -w configure", stdin=CONFIGURATION)

    def test_the_service_is_served_on_its_old_node(self) -> None:
        active, standby = self.hosts
        client = WebClient(self.lab, VIP)

        for name, (damage, repair) in FAULTS.items():
            with self.subTest(name):
                client.wait_until_served()
                standby.run(damage)

                began = time.monotonic()
                result = active.attempt("crm -w node standby node1")
                standby.run(repair)

                assert result.status == 1, result.output
                assert active.succeeds(f"curl -sf --noproxy '*' http://{VIP}/ && systemctl is-active shop"), result.output
                assert "standby=on" not in active.run("crm configure show")

                client.wait_until_served()
                moments = [began, *(moment for moment in client.times() if moment > began)]
                print(f"{name}: unserved for {max(later - earlier for earlier, later in pairwise(moments)):.1f} s\n{result.output}")
            active.run("crm -w node online node1; crm -w resource cleanup web")

        active.run("crm -w node standby node1")
        assert standby.is_active("shop")
        self.assert_nobody_fenced()
