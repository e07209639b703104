package machine

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
)

// A new machine offers the ports between the privileged range and Linux's ephemeral range.
const firstOffered, lastOffered = 1024, 32767

const socketTables = "/proc/net"

// choosePorts picks the unused ports that a new machine offers to tasks, unless the operator has specified ports. If it
// can't tell which ports are in use, it picks none, and the agent offers its default range.
func choosePorts(r *record, tables string) {
	used, known := portsInUse(tables)
	if !known || namesPorts(r.Resources) {
		return
	}
	for p := masterPort; p <= lastPort; p++ {
		used[r.Port+int(p)] = true
	}
	for port := firstOffered; port <= lastOffered; port++ {
		switch last := len(r.OfferedPorts) - 1; {
		case used[port]:
		case last >= 0 && r.OfferedPorts[last].End == port-1:
			r.OfferedPorts[last].End = port
		default:
			r.OfferedPorts = append(r.OfferedPorts, clusterfile.PortRange{Begin: port, End: port})
		}
	}
}

// portsInUse returns the TCP and UDP ports that have a listener on any address. It reads the socket tables in the given folder.
func portsInUse(tables string) (used map[int]bool, known bool) {
	const listening, unconnected = "0A", "07"
	used = map[int]bool{}
	for name, state := range map[string]string{"tcp": listening, "tcp6": listening, "udp": unconnected, "udp6": unconnected} {
		table, err := os.ReadFile(filepath.Join(tables, name)) //nolint:gosec // the path names one of the kernel's socket tables
		known = known || err == nil
		for line := range strings.Lines(string(table)) {
			if fields := strings.Fields(line); len(fields) > 3 && fields[3] == state {
				_, digits, _ := strings.Cut(fields[1], ":")
				port, _ := strconv.ParseUint(digits, 16, 16) // invalid text yields port 0, which is never offered anyway
				used[int(port)] = true
			}
		}
	}
	return used, known
}

// namesPorts reports whether the resources setting mentions ports, even as an empty list.
func namesPorts(resources string) bool {
	var list []struct{ Name string }
	if json.Unmarshal([]byte(resources), &list) == nil {
		return slices.Contains(list, struct{ Name string }{"ports"})
	}
	return slices.ContainsFunc(strings.Split(resources, ";"), func(entry string) bool {
		head, _, _ := strings.Cut(entry, ":")
		name, _, _ := strings.Cut(head, "(")
		return strings.TrimSpace(name) == "ports"
	})
}
