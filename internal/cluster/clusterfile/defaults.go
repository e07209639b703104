package clusterfile

import (
	"embed"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"

	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

// MetadataRanges is an HCL list of the clouds' metadata addresses, which serve a machine's credentials.
const MetadataRanges = `["169.254.0.0/16", "100.100.100.200/32", "168.63.129.16/32"]`

// templates has HCL for setup.expand. The folder defaults has the release's defaults. The folder wrote has what init and join of earlier
// releases wrote of those, and must not follow the defaults.
//
//go:embed defaults wrote
var templates embed.FS

// Defaults returns the release's defaults for the daemon on this machine, in the syntax of its own file.
func (m *Member) Defaults() ([]byte, error) {
	s, err := readSetup(filepath.Dir(m.OwnFile))
	if err != nil {
		return nil, err
	}
	return s.expand("defaults/"+string(m.Daemon), m.Daemon == Agent && m.wantsGPUs()), nil
}

func when(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

// expand returns a template for this machine. A line "#when CONDITION" applies to the text up to the next such line, and each $NAME
// stands for the machine's value or line.
func (s setup) expand(name string, gpus bool) []byte {
	holds := map[string]bool{
		"always": true, "network": s.hasNetwork(), "connected": s.hasNetwork() && s.AgentOnNetwork,
		"containers": s.Traits.Containers, "gpus": s.Traits.Containers && gpus,
	}
	template, _ := templates.ReadFile(name + ".hcl") // can't fail: each daemon has its files
	var text strings.Builder
	for section := range strings.SplitSeq("always\n"+string(template), "#when ") {
		condition, lines, _ := strings.Cut(section, "\n")
		text.WriteString(when(holds[strings.TrimSpace(condition)], lines))
	}
	var ports []string
	for offset := range DaemonPorts {
		ports = append(ports, strconv.Itoa(s.Port+offset))
	}
	values := map[string]string{
		"USER":            when(s.Traits.DynamicUsers, `user = "dynamic"`),
		"OFFERED_PORTS":   when(len(s.OfferedPorts) > 0, "resources = "+hclfile.Quote(s.withPorts(""))),
		"ALL_RESOURCES":   when(len(s.OfferedPorts) > 0, "resources = "+hclfile.Quote(s.withPorts(s.Resources))),
		"RANGE":           hclfile.Quote(s.NetworkRange),
		"METADATA_RANGES": MetadataRanges,
		"DAEMON_PORTS":    fmt.Sprintf("[%s]", strings.Join(ports, ", ")),
	}
	return hclwrite.Format([]byte(os.Expand(text.String(), func(name string) string { return values[name] })))
}
