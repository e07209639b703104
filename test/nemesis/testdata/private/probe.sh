#!/bin/sh
# A CGI program. It tries the comma-separated hosts in its query, and prints its container's address and who has answered.
printf 'Content-Type: text/plain\r\n\r\n'
ip -o -4 address show scope global | awk '{ sub("/.*", "", $4); print $4 }'
for host in $(echo "$QUERY_STRING" | tr , ' '); do
	timeout 2 wget -qO- "http://$host/name" 2>/dev/null &
done
wait
