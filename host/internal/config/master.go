package config

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
	"github.com/zclconf/go-cty/cty/gocty"

	"github.com/mezzo-cluster/mezzo/host/internal/master/quota"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/internal/sys/memsize"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func (m *Master) fields() []field {
	return slices.Concat(m.ownFields(), m.joinFields(), m.identityFields())
}

func (m *Master) ownFields() []field {
	return []field{
		address("listen", &m.Listen),
		address("agent_listen", &m.AgentListen),
		address("agent_advertise", &m.AgentAdvertise),
		address("advertise", &m.Advertise),
		address("raft_listen", &m.RaftListen),
		address("raft_advertise", &m.RaftAdvertise),
		path("raft_key_file", &m.RaftKeyFile),
		duration("election_timeout", &m.ElectionTimeout).between(&m.ElectionTimeout, 100*time.Millisecond, time.Minute),
		duration("registry_store_timeout", &m.RegistryStoreTimeout).positive(&m.RegistryStoreTimeout),
		count("recovery_agent_removal_limit", &m.RecoveryAgentRemovalLimit, 0).and(m.checkRemovalLimit),
		text("hostname", &m.Hostname),
		text("region", &m.Region),
		text("zone", &m.Zone),
		boolean("require_agent_domain", &m.RequireAgentDomain),
		text("cluster", &m.Cluster),
		path("data_dir", &m.DataDir).must(),
		size("audit_size", &m.AuditSize).and(func() error {
			if m.AuditSize < audit.MinSize {
				return errors.New("must be at least 16MiB")
			}
			return nil
		}),
		duration("backup_interval", &m.BackupInterval),
		size("backup_size", &m.BackupSize),
		path("backup_restic_file", &m.BackupResticFile),
		duration("backup_restic_retention", &m.BackupResticRetention).between(&m.BackupResticRetention, time.Hour, 3650*24*time.Hour),
		path("plugin_dir", &m.PluginDir),
		boolean("insecure", &m.Insecure),
		allowAnonymous(&m.AllowAnonymous, "frameworks", "reads", "writes"),
		duration("session_lifetime", &m.SessionLifetime).positive(&m.SessionLifetime),
		duration("agent_ping_timeout", &m.AgentPingTimeout).between(&m.AgentPingTimeout, time.Second, 15*time.Minute),
		count("max_agent_ping_timeouts", &m.MaxAgentPingTimeouts, 1),
		duration("agent_reregister_timeout", &m.AgentReregisterTimeout).positive(&m.AgentReregisterTimeout),
		rate("agent_removal_rate_limit", &m.AgentRemovalRateLimit),
		duration("drain_max_grace_period", &m.DrainMaxGracePeriod).positive(&m.DrainMaxGracePeriod),
		duration("drain_acknowledgement_timeout", &m.DrainAcknowledgementTimeout).positive(&m.DrainAcknowledgementTimeout),
		duration("registry_gc_interval", &m.RegistryGCInterval).positive(&m.RegistryGCInterval),
		duration("registry_max_agent_age", &m.RegistryMaxAgentAge).positive(&m.RegistryMaxAgentAge),
		count("registry_max_agent_count", &m.RegistryMaxAgentCount, 1),
		duration("offer_timeout", &m.OfferTimeout),
		{name: "weights", to: &m.Weights, set: m.setWeights},
		size("max_principal_memory", &m.MaxPrincipalMemory),
		{name: "max_agent_share", to: &m.MaxAgentShare, set: m.setAgentShares},
		count("max_completed_frameworks", &m.MaxCompletedFrameworks, 0),
		count("max_completed_tasks_per_framework", &m.MaxCompletedTasksPerFramework, 0),
		count("max_unreachable_tasks_per_framework", &m.MaxUnreachableTasksPerFramework, 0),
		count("max_http_connections", &m.MaxHTTPConnections, 16),
		count("max_agents_per_certificate", &m.MaxAgentsPerCertificate, 1),
		count("max_operator_event_stream_subscribers", &m.MaxOperatorEventStreamSubscribers, 1),
		texts("disabled_endpoints", &m.DisabledEndpoints),
		boolean("root_submissions", &m.RootSubmissions),
	}
}

func (m *Master) setWeights(v cty.Value) error {
	v, err := convert.Convert(v, cty.Map(cty.Number))
	if err != nil || gocty.FromCtyValue(v, &m.Weights) != nil {
		return errors.New(`must have a number for each role, as in { "eng/web" = 2 }`)
	}
	for role, weight := range m.Weights {
		if err := errors.Join(resource.ValidateRole(role), quota.CheckWeight(weight)); err != nil {
			return fmt.Errorf("role %q: %w", role, err)
		}
	}
	return nil
}

func (m *Master) setAgentShares(v cty.Value) error {
	var percents map[string]int
	v, err := convert.Convert(v, cty.Map(cty.Number))
	if err != nil || gocty.FromCtyValue(v, &percents) != nil {
		return errors.New(`must have a whole percentage for each resource, as in { ports = 50 }`)
	}
	for name, percent := range percents {
		if percent < 1 || percent > 100 {
			return fmt.Errorf("resource %q: must be a percentage from 1 to 100, where 100 means no limit", name)
		}
		m.MaxAgentShare[name] = percent
	}
	return nil
}

func decodeMaster(block *hcl.Block, eval *hcl.EvalContext, sources map[string][]byte) (*Master, hcl.Diagnostics) {
	m := newMaster()
	m.MaxPrincipalMemory = masterQuota(memsize.Usable())
	content, diags := decode(block.Body, eval, m.fields(), append(securityBlocks(), hcl.BlockHeaderSchema{Type: "rate_limit", LabelNames: []string{"principal"}})...)
	diags = append(diags, m.takeRateLimits(content, eval)...)
	bad := decodeSecurity(content, eval, sources, &m.TLS, &m.Authentication)
	diags = append(diags, bad...)
	if diags.HasErrors() {
		return m, diags
	}
	_, m.ExplicitReregisterTimeout = content.Attributes["agent_reregister_timeout"]
	if m.RequireAgentDomain && m.Region == "" {
		diags = append(diags, mistake(block.DefRange, "Missing fault domain", "With require_agent_domain, the master needs a region and a zone, too."))
	}
	diags = append(diags, checkDomain(block, m.Region, m.Zone)...)
	diags = append(diags, m.checkJoin(content)...)
	diags = append(diags, m.checkListeners(content, block)...)
	return m, diags
}

func (t *TLS) fields() []field {
	return []field{
		path("cert_file", &t.CertFile).must(),
		path("key_file", &t.KeyFile).must(),
		path("ca_file", &t.CAFile).must(),
		boolean("require_client_certificate", &t.RequireClientCertificate),
		boolean("renew", &t.Renew),
		texts("hosts", &t.Hosts),
	}
}

func securityBlocks() []hcl.BlockHeaderSchema {
	return []hcl.BlockHeaderSchema{{Type: "tls"}, {Type: "authentication", LabelNames: []string{"scheme"}}}
}

func decodeSecurity(content *hcl.BodyContent, eval *hcl.EvalContext, sources map[string][]byte, t **TLS, a *[]*Authentication) hcl.Diagnostics {
	var diags hcl.Diagnostics
	for _, block := range content.Blocks {
		var bad hcl.Diagnostics
		switch {
		case block.Type == "tls" && *t == nil:
			*t = &TLS{}
			var inner *hcl.BodyContent
			inner, bad = decode(block.Body, eval, (*t).fields())
			(*t).where = newWhere(block, inner, sources)
		case block.Type == "authentication":
			var one *Authentication
			one, bad = decodeAuthentication(block, eval, sources)
			*a = append(*a, one)
		default:
			bad = hcl.Diagnostics{mistake(block.DefRange, "Duplicate "+block.Type+" block", "Only one is allowed here.")}
		}
		diags = append(diags, bad...)
	}
	return diags
}
