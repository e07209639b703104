package clusterfile

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/encoding/jsonfile"
)

// Traits are what init or join has found out about a machine. They're recorded once, so that the machine's protections don't
// depend on who reads its configuration, or on what has changed around it since.
type Traits struct {
	// Containers is set if the agent runs tasks in containers.
	Containers bool `json:"containers"`
	// DynamicUsers is set if plugins can run as users of their own.
	DynamicUsers bool `json:"dynamic_users"`
}

// PortRange is a range of ports that includes its end.
type PortRange struct {
	Begin int `json:"begin"`
	End   int `json:"end"`
}

// NoNetwork is the range of a cluster that doesn't have the network "cluster".
const NoNetwork = "none"

// DaemonPorts is how many consecutive ports a machine keeps for its daemons.
const DaemonPorts = 8

// setup is the part of RecordFile that the defaults depend on.
type setup struct {
	Port           int         `json:"port"`
	Resources      string      `json:"resources"`
	NetworkRange   string      `json:"network_range"`
	AgentOnNetwork bool        `json:"agent_on_network"`
	OfferedPorts   []PortRange `json:"offered_ports"`
	Traits         *Traits     `json:"traits"`
}

func readSetup(folder string) (s setup, _ error) {
	file := filepath.Join(folder, RecordFile)
	err := jsonfile.Read(file, &s)
	if err == nil && s.Traits == nil {
		s.Traits, err = TraitsOfLongFiles(folder)
	}
	if err != nil {
		return s, fmt.Errorf("read %s: %w", file, err)
	}
	return s, nil
}

func (s setup) hasNetwork() bool { return s.NetworkRange != "" && s.NetworkRange != NoNetwork }

// withPorts returns a resources setting with OfferedPorts added. The setting may be JSON or plain text.
func (s setup) withPorts(resources string) string {
	if len(s.OfferedPorts) == 0 {
		return resources
	}
	var list []json.RawMessage
	if json.Unmarshal([]byte(resources), &list) == nil {
		ranges, _ := json.Marshal(s.OfferedPorts) // can't fail: only numbers
		list = append(list, fmt.Appendf(nil, `{"name":"ports","type":"RANGES","ranges":{"range":%s}}`, ranges))
		text, _ := json.Marshal(list) // can't fail: every element is valid JSON
		return string(text)
	}
	var ranges []string
	for _, p := range s.OfferedPorts {
		ranges = append(ranges, fmt.Sprintf("%d-%d", p.Begin, p.End))
	}
	return strings.TrimLeft(strings.TrimRight(resources, "; ")+";ports:["+strings.Join(ranges, ",")+"]", ";")
}
