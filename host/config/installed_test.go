package config

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"
)

// guideTable is a table of the operators' guide: the second column by the names in the first.
func guideTable(t *testing.T, head string) map[string]string {
	t.Helper()
	text, err := os.ReadFile("../../docs/operators.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, found := strings.Cut(string(text), "\n| "+head+" | default |")
	if !found {
		t.Fatalf("the guide has no table of %s", head)
	}
	table, _, _ = strings.Cut(table, "\n\n")
	rows := map[string]string{}
	for _, line := range strings.Split(table, "\n")[2:] {
		columns := strings.Split(line, "|")
		names := regexp.MustCompile("`([a-z0-9_]+)").FindAllStringSubmatch(columns[1], -1)
		values := strings.Split(strings.TrimSpace(columns[2]), ", ")
		for i, name := range names {
			value := values[0]
			if len(values) == len(names) {
				value = values[i]
			}
			rows[name[1]] = strings.Trim(value, "` ")
		}
	}
	return rows
}

// The guide lists every attribute and block there is, with its default.
func TestGuide(t *testing.T) {
	t.Parallel()
	m, a, p, c, log := newMaster(), newAgent(), &Plugin{TLS: "auto"}, &Cgroup{}, newLog()
	for _, block := range []struct {
		head     string
		fields   []field
		blocks   []string
		defaults map[string]any
	}{
		{"`master`", m.fields(), []string{"rate_limit", "tls", "authentication"}, map[string]any{
			"listen":             m.Listen,
			"agent_ping_timeout": m.AgentPingTimeout, "max_agent_ping_timeouts": m.MaxAgentPingTimeouts, "agent_reregister_timeout": m.AgentReregisterTimeout,
			"election_timeout": m.ElectionTimeout, "registry_store_timeout": m.RegistryStoreTimeout, "recovery_agent_removal_limit": m.RecoveryAgentRemovalLimit,
			"offer_timeout":            m.OfferTimeout,
			"max_completed_frameworks": m.MaxCompletedFrameworks, "max_completed_tasks_per_framework": m.MaxCompletedTasksPerFramework,
			"max_unreachable_tasks_per_framework": m.MaxUnreachableTasksPerFramework, "max_agents_per_certificate": m.MaxAgentsPerCertificate,
			"root_submissions": m.RootSubmissions, "insecure": m.Insecure,
		}},
		{"`agent`", a.fields(), []string{"images", "tls", "authentication"}, map[string]any{
			"listen": a.Listen, "default_role": a.DefaultRole, "executor_shutdown_grace_period": a.ExecutorShutdownGracePeriod,
			"launch_timeout": a.LaunchTimeout, "strict": a.Strict, "reconfiguration_policy": a.ReconfigurationPolicy, "switch_user": a.SwitchUser, "volume_gid": a.VolumeGID, "docker_volume_chown": a.DockerVolumeChown,
			"fetcher_timeout":       a.FetcherTimeout,
			"fetcher_stall_timeout": a.FetcherStallTimeout, "gc_delay": a.GCDelay, "recovery_timeout": a.RecoveryTimeout,
			"executor_reregistration_timeout": a.ExecutorReregistrationTimeout, "executor_heartbeat_interval": a.ExecutorHeartbeatInterval,
		}},
		{"`images`, in an agent", a.Images.fields(), nil, map[string]any{
			"registry": a.Images.Registry, "max_files": a.Images.MaxFiles, "disk_headroom": a.Images.DiskHeadroom,
		}},
		{"`plugin`", p.fields(), []string{"cgroup", "config"}, map[string]any{"tls": p.TLS}},
		{"`cgroup`, in a plugin", c.fields(), nil, nil},
		{"`log`", log.fields(), nil, map[string]any{"level": log.Level, "format": log.Format, "max_files": log.MaxFiles}},
		{"`tracing`", new(Tracing).fields(), nil, nil},
	} {
		rows := guideTable(t, block.head)
		names := block.blocks
		for _, f := range block.fields {
			names = append(names, f.name)
		}
		for _, name := range names {
			said, there := rows[name]
			delete(rows, name)
			if !there {
				t.Errorf("the guide's table of %s lacks %s", block.head, name)
			}
			want, known := block.defaults[name]
			if d, ok := want.(time.Duration); ok {
				if parsed, err := parseDuration(said); err != nil || parsed != d {
					t.Errorf("%s: the guide says %q, and it is %v", name, said, d)
				}
			} else if known && said != fmt.Sprint(want) {
				t.Errorf("%s: the guide says %q, and it is %v", name, said, want)
			}
		}
		if len(rows) > 0 {
			t.Errorf("the guide's table of %s has %v, which are not there", block.head, rows)
		}
	}
}

// A task could stop a plugin that runs as its user. So in the installed configurations, plugins have a user of their own or need root.
func TestInstalledPluginsShareNoUserWithTasks(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"master.hcl", "agent.hcl"} {
		s, err := Load("../../configs/" + file)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range s.Plugins {
			want := "dynamic"
			if p.Kind == "isolator" || p.Kind == "volume" {
				want = ""
			}
			if p.User != want {
				t.Errorf("%s: %s %q has the user %q, want %q", file, p.Kind, p.Name, p.User, want)
			}
		}
	}
}
