# Three web servers that answer with their names, each in a network namespace of this guest.
modprobe -a macvlan ipip
for number in 1 2 3; do
    web=web$number
    ip netns add $web
    ip link add lan link eth1 netns $web type macvlan mode bridge
    printf '%s\n' 'link set lo up' 'link set lan up' "address add 192.0.2.2$number/24 dev lan" | ip -n $web -batch -
    echo "pid /run/$web.pid; events {} http { access_log off; keepalive_timeout 900;
        server { listen 80; return 200 '$web\\n'; } }" > /srv/$web.conf
    nsenter --net=/run/netns/$web nginx -c /srv/$web.conf < /dev/null > /dev/null 2>&1
done
