package clusterfile

import (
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

// The parts of the release's defaults. See setup.expand for the $NAMEs.
const (
	allocatorDefaults = `
# Divides the agents' resources among the frameworks.
plugin "allocator" "drf" {
  $USER
  config {
    # Keeps the figures for 'mezzo usage'.
    record_usage = true

    # Frameworks that use no GPUs get the machines with GPUs, too.
    filter_gpu_resources = false
  }
}
`

	authorizerDefaults = `
# Decides who may do and see what, by the cluster's policies and teams.
plugin "authorizer" "opa" {
  $USER
  config {
    shared = true
  }
}
`

	hookDefaults = `
# Gives the agents addresses for their containers. All masters need the same range.
plugin "hook" "cluster" {
  $USER
  config {
    range = $RANGE
  }
}
`

	agentDefaults = `
agent {
  # The ports that were free when the machine was set up.
  $OFFERED_PORTS

  # Attributes and resources can change while tasks run.
  reconfiguration_policy = "any"

  # Rotates each task's stdout and stderr. Five full files of each are kept.
  max_output_size = "50MiB"

  # A task's downloads reach only the servers and files that the task itself can.
  fetcher_isolation = true
`

	confinementDefaults = `
  # Keeps apart the tasks that have no image and aren't root. Each has its own /tmp, and Docker's seccomp profile.
  # For the user nobody, which all teams share, the machine's files are read-only.
  private_files         = true
  seccomp_without_image = true
`

	containerDefaults = `
# Limits the CPUs, memory and processes of each task.
plugin "isolator" "cgroups" {
  config {
    # A task can't get around its memory limit by swapping.
    limit_swap = true
  }
}

# Ends a task that writes more than its disk.
plugin "isolator" "disk" {
  config {
    method = "auto"

    # A task without a disk has no limit, even if its executor or a sidecar has one.
    exempt_partial_groups = true

    # With less free than this, or than 8% of a small disk, the task that is furthest above its request is ended.
    keep_free = "4GiB"
  }
}

# Keeps the volumes that tasks name, as in "mezzo run --volume data:data".
plugin "volume" "local" {
  config {
    # A team's volumes can fill this much of the disk that other teams' volumes leave.
    team_share = 0.8
  }
}
`

	networkDefaults = `
# Connects containers to the network "cluster".
plugin "isolator" "cluster" {
  config {
    # Containers can't reach these addresses. Clouds have their metadata services there, which give out the machine's credentials.
    blocked_ranges = ` + MetadataRanges + `

    # No container gets the daemons' ports, even while a daemon is down.
    reserved_ports = $DAEMON_PORTS
  }
}
`

	gpuDefaults = `
# Offers the machine's NVIDIA GPUs. The agent starts even if the driver doesn't work.
plugin "isolator" "gpu" {
  config {
    optional = true
  }
}
`

	schedulerDefaults = `
# Jobs with an image get this network, unless they name another.
default_network = "cluster"
`
)

// Defaults returns the release's defaults for the daemon on this machine, in the syntax of its own file.
func (m *Member) Defaults() ([]byte, error) {
	s, err := readSetup(filepath.Dir(m.OwnFile))
	if err != nil {
		return nil, err
	}
	return s.expand(m.defaults(s)), nil
}

func (m *Member) defaults(s setup) string {
	switch m.Daemon {
	case Master:
		return allocatorDefaults + authorizerDefaults + when(s.hasNetwork(), hookDefaults)
	case Scheduler:
		return when(s.hasNetwork(), schedulerDefaults)
	default:
		return agentDefaults + when(s.Traits.Containers, confinementDefaults) + "}\n" + authorizerDefaults +
			when(s.Traits.Containers, containerDefaults) +
			when(s.hasNetwork() && s.AgentOnNetwork, networkDefaults) +
			when(s.Traits.Containers && m.wantsGPUs(), gpuDefaults)
	}
}

func when(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

// expand replaces each $NAME in HCL text with the machine's value or line.
func (s setup) expand(text string) []byte {
	var ports []string
	for offset := range DaemonPorts {
		ports = append(ports, strconv.Itoa(s.Port+offset))
	}
	values := map[string]string{
		"USER":          when(s.Traits.DynamicUsers, `user = "dynamic"`),
		"OFFERED_PORTS": when(len(s.OfferedPorts) > 0, "resources = "+hclfile.Quote(s.withPorts(""))),
		"ALL_RESOURCES": when(len(s.OfferedPorts) > 0, "resources = "+hclfile.Quote(s.withPorts(s.Resources))),
		"RANGE":         hclfile.Quote(s.NetworkRange),
		"DAEMON_PORTS":  fmt.Sprintf("[%s]", strings.Join(ports, ", ")),
	}
	return hclwrite.Format([]byte(os.Expand(text, func(name string) string { return values[name] })))
}
