package migrate

import (
	"cmp"
	"encoding/json"
	"errors"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// secure adds TLS and authentication wherever Mesos has them. If that takes a certificate or a plugin that doesn't exist yet,
// the configuration names it all the same, so the daemon won't start unprotected.
func (m *Migration) secure() {
	encrypted := m.on("LIBPROCESS_SSL_ENABLED", "authenticate_agents") || m.value("credential") != ""
	authenticated := m.on("authenticate_http_readonly", "authenticate_http_readwrite", "authenticate_http_frameworks", "authenticate_frameworks")
	if encrypted {
		m.tls()
	}
	if authenticated {
		m.authentication()
		m.allowAnonymous()
	} else if m.value("acls") != "" {
		m.say(ToDo, "acls", "turn authentication on. Without it, frameworks are anonymous whatever principal they claim, and entries for principals never match")
	}
	if !authenticated && m.on("authenticate_http_executors") {
		m.say(ToDo, "authenticate_http_executors", "add an authentication block; without one, executors aren't authenticated either")
	}
	if !m.local() && (!encrypted || !authenticated) {
		m.set("/insecure", true)
		m.say(ToDo, "ip", "like Mesos, this daemon is on the network without TLS or without authentication; add both, and remove insecure = true")
	}
}

func (m *Migration) tls() {
	var missing []string
	for _, name := range []string{"cert", "key", "ca"} {
		path := m.value("LIBPROCESS_SSL_" + strings.ToUpper(name) + "_FILE")
		if path == "" {
			path = filepath.Join(m.options.Dir, "tls", name+".pem")
			missing = append(missing, path)
		}
		m.set("/tls/"+name+"_file", path)
	}
	if len(missing) > 0 {
		m.say(ToDo, "TLS", "provide %s, for example with `mezzo tls init`. All clients must then use HTTPS", strings.Join(missing, ", "))
	}
	if m.on("LIBPROCESS_SSL_REQUIRE_CLIENT_CERT", "LIBPROCESS_SSL_REQUIRE_CERT") {
		m.set("/tls/require_client_certificate", true)
	}
}

func (m *Migration) authentication() {
	names := slices.DeleteFunc(m.items("http_authenticators"), func(name string) bool { return name == "jwt" }) // it's for executors
	if len(names) == 0 {
		names = []string{"basic"}
	}
	names = append(names, m.items("http_framework_authenticators")...)
	for i, name := range names {
		switch {
		case slices.Index(names, name) < i:
		case name == "basic":
			flag := map[string]string{"master": "credentials", "agent": "http_credentials"}[m.options.Daemon]
			content, err := credentials(m.value(flag))
			m.failed(flag, "", err)
			m.set("/authentication basic/credentials_file", m.add("credentials.json", content, 0o600))
		default:
			setIn(m.block("").AppendNewBlock("authentication", []string{"plugin"}).Body(), "name", m.standIn("authenticator", name))
		}
	}
}

// allowAnonymous leaves open what Mesos doesn't authenticate. Frameworks need credentials if either kind of them did.
func (m *Migration) allowAnonymous() {
	var open []string
	if m.options.Daemon == "master" && !m.on("authenticate_frameworks", "authenticate_http_frameworks") {
		open = append(open, "frameworks")
		if m.value("acls") != "" {
			m.say(ToDo, "acls", "a framework without credentials is mezzo:anonymous, whatever principal it claims; give it credentials, or entries for that name")
		}
	}
	if !m.on("authenticate_http_readonly") {
		open = append(open, "reads")
	}
	if !m.on("authenticate_http_readwrite") {
		open = append(open, "writes")
	}
	if len(open) > 0 {
		m.set("/allow_anonymous", open)
		m.say(Changed, "authentication", "as in Mesos, no credentials are needed for %s. Such clients are the principal mezzo:anonymous; "+
			"to refuse them, remove allow_anonymous", strings.Join(open, " and "))
	}
}

// standIn adds the block of a plugin that has to replace a module, and returns its name.
func (m *Migration) standIn(kind, module string) string {
	name := regexp.MustCompile(`[^a-z0-9]+`).ReplaceAllString(strings.ToLower(module), "-")
	m.block("plugin " + kind + " " + name)
	m.say(ToDo, module, "provide the plugin %s-%s, or replace its block; the daemon won't start without it", kind, name)
	return name
}

func (m *Migration) authorizer(name string) error {
	if name != "local" {
		m.standIn("authorizer", name)
	}
	return nil
}

func (m *Migration) usesACLs() bool {
	return cmp.Or(m.value("authorizers"), m.value("authorizer"), "local") == "local"
}

// credentials returns a credentials file in JSON. Older versions of Mesos also had lines with a principal and a secret.
func credentials(content string) ([]byte, error) {
	type credential struct {
		Principal string `json:"principal"`
		Secret    string `json:"secret"`
	}
	var all struct {
		Credentials []credential `json:"credentials"`
	}
	lines := split(content, "\r\n")
	if strings.HasPrefix(strings.TrimSpace(content), "{") {
		lines = nil
		if err := decode(content, &all); err != nil {
			return nil, err
		}
	}
	for _, line := range lines {
		words := strings.Fields(line)
		if len(words) != 2 {
			return nil, errors.New("it's neither JSON nor lines with a principal and a secret")
		}
		all.Credentials = append(all.Credentials, credential{words[0], words[1]})
	}
	if len(all.Credentials) == 0 {
		return nil, errors.New("authentication is on, but there are no credentials")
	}
	return json.MarshalIndent(all, "", "  ")
}
