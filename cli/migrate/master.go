package migrate

import (
	"errors"
	"fmt"
	"math"
	"net"
	"path/filepath"
	"strconv"
	"strings"
)

var masterFlags = table{
	"cluster":          same(text),
	"root_submissions": same(boolean),
	"agent_ping_timeout agent_reregister_timeout offer_timeout registry_store_timeout": same(duration),
	`max_agent_ping_timeouts max_completed_frameworks max_completed_tasks_per_framework max_unreachable_tasks_per_framework
	max_operator_event_stream_subscribers`: same(number),
	"recovery_agent_removal_limit": same(percent),
	"agent_removal_rate_limit":     same(rate),

	"zk":                 by((*Migration).zooKeeper, "").but(besideMesos),
	"zk_session_timeout": by((*Migration).sessionTimeout, "session_timeout in plugin hook zookeeper, if zk is set"),
	"quorum":             partOf("", number).but("always a majority of the masters that have joined"),
	"master_contender":   changed("masters elect their leader with Raft"),
	"registry registry_strict registry_fetch_timeout log_auto_initialize": changed("the registry is always in data_dir, and replicated with Raft"),
	"registry_gc_interval registry_max_agent_age":                         same(duration),
	"registry_max_agent_count":                                            same(number),

	"max_executors_per_agent": changed("not needed: it saved ports for the port_mapping isolator, and containers in CNI networks have their own"),
	"require_agent_domain":    same(boolean),
	"whitelist":               toDo("every agent that may connect is offered; give certificates only to these, or use `mezzo agent deactivate`"),

	"allocator":                            {outcome: ToDo, note: "allocator-drf is configured; to replace it, write a plugin", harmless: "hierarchical"},
	"allocation_interval":                  to(drf+"/", duration),
	"filter_gpu_resources":                 to(drf+"/", boolean),
	"min_allocatable_resources":            to(drf+"/min_allocatable", text),
	"fair_sharing_excluded_resource_names": to(drf+"/fairness_exclude", list(",")),
	"role_sorter framework_sorter":         to(drf+"/", choice(map[string]any{"drf": "drf", "random": "random"}, "drf or random")),
	"weights":                              same(weights),
	"allocator_agent_recovery_factor":      to(drf+"/agent_recovery_factor", fraction),
	"allocator_recovery_timeout":           to(drf+"/recovery_timeout", duration),

	"offer_constraints_re2_max_mem offer_constraints_re2_max_program_size": changed("the limits on expressions are built in"),

	"roles":                         toDo("any role can be used; to limit them, deny register_framework in a policy"),
	"rate_limits":                   by((*Migration).rateLimits, "").json().but("becomes rate_limit blocks. Unlike in Mesos, they also hold for frameworks that use HTTP"),
	"publish_per_framework_metrics": changed("they're always published, to those who may see the framework"),
	"webui_dir":                     changed("the web UI is built in"),

	"authenticate_frameworks authenticate_http_frameworks": partOf(realmNote, boolean),
	"authenticate_agents":           partOf("", boolean).but("agents prove who they are with certificates"),
	"credentials":                   partOf("credentials_file, a copy, if authentication is on", text).json(),
	"http_framework_authenticators": partOf("", text).but("frameworks and people have the same authentication blocks"),
	"authorizers":                   by((*Migration).authorizer, "the authorizer plugin"),

	"authenticators authentication_v0_timeout": obsolete("a setting of SASL over libprocess"),
}

// master adds what every master needs.
func (m *Migration) master() {
	m.set("/data_dir", m.stateDir())
	m.block(drf)
	if m.value("offer_timeout") == "" {
		m.say(Changed, "offer_timeout", `offers expire after 5 minutes; set offer_timeout = "0s" to keep them forever`)
	}
	if !m.local() {
		m.listenAlso("agent", "5052")
		m.say(ToDo, "port", "agents connect to port 5052, too; open it in your firewall")
	}
	if quorum, _ := strconv.Atoi(m.value("quorum")); quorum > 1 {
		key := filepath.Join(m.options.Dir, "raft.key")
		m.listenAlso("raft", "5053")
		m.set("/raft_key_file", key)
		m.say(ToDo, "quorum", "put the same key (`openssl rand -hex 32`) into %s on all masters, open port 5053 between them, "+
			"and use `mezzo master init` and `mezzo master join`", key)
	}
}

const besideMesos = "becomes url in plugin hook zookeeper, which announces the leader that Raft elects. The path has -mezzo at the end, or else " +
	"Mesos's masters and agents could take Mezzo for their leader. Remove that once they have stopped, and frameworks can keep their URL"

func (m *Migration) zooKeeper(url string) error {
	if url == "" {
		return nil
	}
	url = strings.TrimRight(strings.TrimSpace(url), "/")
	if rest, ok := strings.CutPrefix(url, "zk://"); !ok || strings.Index(rest, "/") < 1 {
		return errors.New("it isn't a URL such as zk://zk1:2181,zk2:2181/mesos") // it can contain a password
	}
	m.set(zookeeper+"/url", url+"-mezzo")
	return nil
}

func (m *Migration) sessionTimeout(value string) error {
	_, err := duration(value)
	if m.value("zk") != "" {
		m.set(zookeeper+"/session_timeout", value)
	}
	return err
}

func (m *Migration) listenAlso(name, port string) {
	m.set("/"+name+"_listen", net.JoinHostPort(m.ip(), port))
	if m.advertised() != m.ip() {
		m.set("/"+name+"_advertise", net.JoinHostPort(m.advertised(), port))
	}
}

func (m *Migration) rateLimits(value string) error {
	type limit struct {
		Principal string
		QPS       numeral[float64]
		Capacity  *numeral[int]
	}
	var all struct {
		Limits   []limit
		QPS      numeral[float64] `json:"aggregate_default_qps"`
		Capacity *numeral[int]    `json:"aggregate_default_capacity"`
	}
	if err := decode(value, &all); err != nil {
		return err
	}
	if all.QPS > 0 {
		all.Limits = append(all.Limits, limit{"*", all.QPS, all.Capacity})
	}
	for _, l := range all.Limits {
		block := m.block("").AppendNewBlock("rate_limit", []string{l.Principal}).Body()
		if qps := float64(l.QPS); qps != math.Trunc(qps) {
			setIn(block, "rate", fmt.Sprintf("%.0f/1h", math.Ceil(qps*3600)))
		} else if qps > 0 {
			setIn(block, "rate", fmt.Sprintf("%.0f/1s", qps))
		}
		if l.Capacity != nil {
			setIn(block, "capacity", int(*l.Capacity))
		}
	}
	return nil
}
