//go:build windows

package hcs

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/Microsoft/hcsshim/osversion"

	"github.com/mezzo-cluster/mezzo/plugins/isolator-hcs/compat"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Config is the plugin's config block.
type Config struct {
	Isolation    string        `config:"isolation" enum:"process,hyperv" default:"process" doc:"How containers are isolated. With process, a task can ask for hyperv with the label isolation. With hyperv, all containers get a virtual machine."`
	Network      string        `config:"network" default:"nat" doc:"The HNS network of containers that ask for none, or for bridge. If it's missing, the plugin creates it as a NAT network."`
	Subnet       string        `config:"subnet" doc:"The addresses of that network, if the plugin creates it, such as 172.28.0.0/20. By default, Windows chooses."`
	DNS          []string      `config:"dns" doc:"The name servers of containers. By default, they have those of their network."`
	DiskIOPS     uint32        `config:"disk_iops" doc:"How many operations per second a container can do on its drive C:. By default, there is no limit."`
	DiskRate     sdk.Bytes     `config:"disk_bandwidth" doc:"How many bytes per second a container can read and write on its drive C:. By default, there is no limit."`
	DiskInterval time.Duration `config:"disk_interval" default:"15s" min:"100ms" doc:"How often to compare what a container has written to its drive C: with its disk resource."`
}

// The task's label that chooses the isolation, and its values.
const (
	isolationLabel   = "isolation"
	processIsolation = "process"
	hyperVIsolation  = "hyperv"
)

// check returns an error for each invalid value.
func (c Config) check() error {
	var errs []error
	if c.Network == "" || slices.Contains([]string{noNetwork, "host"}, c.Network) {
		errs = append(errs, sdk.ConfigError(fmt.Errorf("%q can't be the name of a network", c.Network), "network"))
	}
	if p, err := netip.ParsePrefix(c.Subnet); c.Subnet != "" && (err != nil || !p.Addr().Is4() || p != p.Masked() || p.Bits() > 30) {
		errs = append(errs, sdk.ConfigError(fmt.Errorf("%q is not an IPv4 subnet such as 172.28.0.0/20", c.Subnet), "subnet"))
	}
	for n, server := range c.DNS {
		if _, err := netip.ParseAddr(server); err != nil {
			errs = append(errs, sdk.ConfigError(fmt.Errorf("%q is not an IP address", server), "dns", n))
		}
	}
	return errors.Join(errs...)
}

// hyperV reports whether a container gets a virtual machine. It returns an error if the container can't run as it wants to.
func (c Config) hyperV(s isolator.Spec) (bool, error) {
	wanted, labeled := s.Labels[isolationLabel]
	switch {
	case !labeled:
		wanted = c.Isolation
	case wanted != processIsolation && wanted != hyperVIsolation:
		return false, sdk.Errorf(sdk.InvalidArgument, "the task's label %s is %.40q, want %s or %s", isolationLabel, wanted, processIsolation, hyperVIsolation)
	case wanted == processIsolation && c.Isolation == hyperVIsolation:
		return false, sdk.Errorf(sdk.FailedPrecondition, "the task's label %s asks for process isolation, but this agent runs all containers with Hyper-V", isolationLabel)
	}
	if wanted == hyperVIsolation {
		return true, nil
	}
	if version := s.RootFS[0].Source; !compat.Runs(osversion.Get().String(), version) {
		return false, sdk.Errorf(sdk.FailedPrecondition, "%s", wrongBuild(s.Image.Name, version, false))
	}
	return false, nil
}

// wrongBuild explains that this machine can't run an image.
func wrongBuild(image, version string, hyperV bool) string {
	of, advice := "another build of Windows", "use an image for this build"
	if version != "" {
		of = fmt.Sprintf("Windows %.40s", strings.TrimSpace(version))
	}
	if !hyperV {
		advice += fmt.Sprintf(", or give the task the label %s=%s", isolationLabel, hyperVIsolation)
	}
	return fmt.Sprintf("image %q is for %s, and this machine has %s: %s", image, of, osversion.Get(), advice)
}
