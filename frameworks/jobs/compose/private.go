package compose

import (
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// protectingOptions has the driver options with which Docker keeps traffic out, and the start of the values that do so.
var protectingOptions = map[string]string{
	"com.docker.network.bridge.enable_icc": "false", "com.docker.network.bridge.enable_ip_masquerade": "false",
	"com.docker.network.bridge.gateway_mode_ipv4": "isolated", "com.docker.network.bridge.host_binding_ipv4": "",
}

// hasPrivateNetworks reports whether the services get private networks. In a project that declares none, they stay open to the team.
func (t *translator) hasPrivateNetworks() bool {
	for name, n := range t.model.Networks {
		if name != job.DefaultPrivateNetwork || n.Internal || t.isShared(name) {
			return true
		}
	}
	return t.preview || t.has(key{"networks", job.DefaultPrivateNetwork})
}

// isShared reports whether other projects can have the network, too.
func (t *translator) isShared(name string) bool {
	n := t.model.Networks[name]
	return bool(n.External) || n.Name != t.model.Name+"_"+name || t.has(key{"networks", name, "name"})
}

// joinNetworks gives the task the service's networks, and its aliases on them.
func (s *service) joinNetworks() {
	private := s.hasPrivateNetworks()
	for _, name := range sortedKeys(s.config.Networks) {
		var aliases []string
		if n := s.config.Networks[name]; n != nil {
			aliases = take(&n.Aliases)
		}
		if private {
			s.join(name, aliases)
		} else {
			s.alias(aliases...)
		}
	}
	if private && len(s.config.Networks) == 0 { // as under Docker, network_mode: bridge is apart from the project's networks
		s.task.PrivateNetworks = []job.PrivateNetwork{{Name: "bridge"}}
	}
}

func (s *service) join(name string, aliases []string) {
	defined := s.model.Networks[name]
	network := job.PrivateNetwork{Name: name, Internal: defined.Internal, Shared: s.isShared(name), Aliases: aliases}
	if network.Shared {
		network.Name = defined.Name
	}
	all := s.task.PrivateNetworks
	if n := slices.IndexFunc(all, func(o job.PrivateNetwork) bool { return o.Name == network.Name && o.Shared == network.Shared }); n >= 0 {
		all[n].Aliases = append(all[n].Aliases, aliases...) // two keys name the same network
		return
	}
	s.task.PrivateNetworks = append(all, network)
}

// checkNetworks reports the keys of the project's networks that have no effect.
func (t *translator) checkNetworks() {
	for _, name := range sortedKeys(t.model.Networks) {
		n, k := t.model.Networks[name], key{"networks", name}
		if t.preview && t.isShared(name) {
			t.inform(k, "the preview gets its own copy of this network, without the other projects' services")
		}
		n.Name, n.External, n.Internal, n.Attachable = "", false, false, false // the team's jobs can always join
		if n.Driver == "bridge" || n.Driver == "overlay" {
			n.Driver = ""
		}
		t.checkDriverOptions(k.with("driver_opts"), n.DriverOpts)
		t.warnOfLeftovers(k, n)
	}
}

func (t *translator) checkDriverOptions(k key, options types.Options) {
	delete(options, "encrypted") // traffic between machines always is
	for _, name := range sortedKeys(options) {
		if prefix, protects := protectingOptions[name]; protects && strings.HasPrefix(strings.ToLower(options[name]), prefix) {
			t.refuse(k.with(name), "the driver option %s can't protect the services here; remove it, and use separate networks, "+
				"internal: true, or an address in ports", name)
		}
	}
}
