//go:build linux

package network

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// throughputScript starts a container on each of two machines, and gives the machines a second WireGuard device that Mezzo
// doesn't manage. It alternates between measuring the two paths, because the host's speed varies.
const throughputScript = `
cluster 2
for n in 1 2; do
	as admin job run - >/dev/null <<-END
	job "box$n" {
	  constraint "hostname" { is = "m$n" }
	  task {
	    image   = "box"
	    command = "exec busybox sleep 3600"
	  }
	}
	END
	eventually "on $n sh -c 'nsenter --net=\$(echo /run/netns/*.cluster) ip route | grep default'"
	(umask 077; wg genkey >key$n)
	on $n ip link add plain type wireguard 2>/dev/null || on $n wireguard-go plain 2>/dev/null
done
for n in 1 2; do
	on $n wg set plain listen-port 6000 private-key key$n peer $(wg pubkey <key$((3 - n))) endpoint 10.7.0.$((3 - n)):6000 allowed-ips 10.8.0.0/24
	printf 'address add 10.8.0.%s/24 dev plain\nlink set plain mtu 1420 up\n' $n | on $n ip -batch -
done
inside() { on $1 sh -c 'exec nsenter --net=$(echo /run/netns/*.cluster) "$@"' sh "${@:2}"; }
server=$(inside 2 ip -4 -json address show scope global | jq -r '[.[].addr_info[].local // empty][0]')
inside 2 iperf3 --server --daemon
on 2 iperf3 --server --daemon
eventually "inside 1 iperf3 --client $server --bytes 1M && on 1 iperf3 --client 10.8.0.2 --bytes 1M"
rate() { "${@:2}" iperf3 --client $1 --time 2 --json | jq .end.sum_received.bits_per_second; }
for _ in $(seq $rounds); do echo "rates $(rate $server inside 1) $(rate 10.8.0.2 on 1)"; done
`

// BenchmarkThroughput compares two TCP connections: one between containers on two agents, and one between the machines
// over plain WireGuard. Each iteration measures both once, so use about -benchtime 9x.
func BenchmarkThroughput(b *testing.B) {
	rounds := 0
	for b.Loop() {
		rounds++
	}
	out := lan.RunMachines(b, b.TempDir(), fmt.Sprintf("rounds=%d%s", min(rounds, 50), throughputScript), `^rates [\d.]+ [\d.]+$`)
	var containers, plain, ratios []float64
	for _, match := range regexp.MustCompile(`(?m)^rates ([\d.]+) ([\d.]+)$`).FindAllStringSubmatch(out, -1) {
		c, _ := strconv.ParseFloat(match[1], 64)
		p, _ := strconv.ParseFloat(match[2], 64)
		containers, plain, ratios = append(containers, c/1e6), append(plain, p/1e6), append(ratios, c/p)
	}
	if b.Failed() {
		return
	}
	b.Logf("the ratio of each round: %.2f", ratios)
	b.ReportMetric(0, "ns/op")
	for unit, all := range map[string][]float64{"containers-Mbit/s": containers, "plain-Mbit/s": plain, "ratio": ratios} {
		slices.Sort(all)
		b.ReportMetric(all[len(all)/2], unit)
	}
}
