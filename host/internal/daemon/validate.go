package daemon

import (
	"context"
	"errors"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/inventory"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/tlsconfig"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/link/transport"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/admin"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

// Validate checks the files that a configuration refers to, and starts each plugin to check its config block. It returns the number
// of plugins checked. Like the daemons, it requires plugin checksums unless the configuration has both a master and an agent.
func Validate(ctx context.Context, s *config.Settings) (warnings []string, checked int, err error) {
	specs, err := admin.AllSpecs(s)
	if err != nil {
		return nil, 0, err
	}
	local := s.Master != nil && s.Agent != nil
	warnings, err = plugin.Check(ctx, plugin.Options{RequireChecksum: !local}, specs)
	more, wrong := checkFiles(s)
	return append(warnings, more...), len(specs), errors.Join(err, wrong)
}

// CheckRevision says what going from one revision of the cluster's file to another would change for a master or an agent, or why the
// daemon would refuse it. It starts no plugin.
func CheckRevision(ctx context.Context, m *clusterfile.Member, from, to clusterfile.Revision) replica.SettingsCheck {
	s, err := config.LoadAt(m.OwnFile, to)
	if err != nil {
		return clusterfile.Refusal(err)
	}
	check, err := m.Compare(from, to)
	_, wrong := checkFiles(s)
	if err = errors.Join(err, wrong, admin.CheckPrograms(ctx, s), CheckRuntime(s)); err != nil {
		return clusterfile.Refusal(err)
	}
	return check
}

// checkFiles checks the keys, certificates and credentials that a configuration refers to, and that a running agent would accept it.
func checkFiles(s *config.Settings) (warnings []string, _ error) {
	var errs []error
	check := func(b tlsconfig.Daemon) {
		more, wrong := b.Check()
		errs = append(append(errs, wrong...), checkAuthentication(b.Auth))
		for _, w := range more {
			warnings = append(warnings, w.Error())
		}
	}
	if s.Master != nil {
		check(tlsconfig.OfMaster(s.Master))
		_, keyErr := RegistryOptions(s.Master, nil)
		_, joinErr := tlsconfig.JoinAuthority(s.Master)
		errs = append(errs, keyErr, joinErr)
	}
	if s.Agent != nil {
		check(tlsconfig.OfAgent(s.Agent))
		errs = append(errs, inventory.Check(s))
		if s.Agent.TLS.Joined() {
			errs = append(errs, transport.Joiner(s.Agent, nil).Check())
		}
	}
	return warnings, errors.Join(errs...)
}
