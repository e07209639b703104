package migrate

import (
	"cmp"
	"errors"
	"net"
	"path"
)

const realmNote = "authentication blocks if one of the authenticate flags is on, and allow_anonymous for those that are off"

var commonFlags = table{
	"ip LIBPROCESS_IP":                     partOf("listen", text),
	"port":                                 partOf("listen", number),
	"advertise_ip LIBPROCESS_ADVERTISE_IP": partOf("advertise", text),
	"advertise_port LIBPROCESS_ADVERTISE_PORT": partOf("advertise", number),
	"hostname":             same(text),
	"hostname_lookup":      partOf("", boolean).but("names aren't looked up. Without hostname, the machine's own name is used, or its address if this flag is false"),
	"ip_discovery_command": toDo("write the command's result into listen and advertise"),
	"work_dir":             partOf("", text).but("becomes a new folder next to it, with -mezzo at the end, so that you can go back. Mesos's state isn't read"),
	"domain":               by((*Migration).domain, "region and zone").json(),
	"version help":         changed("run `mezzo version` or `mezzo help`"),

	"zk_session_timeout": obsolete("a setting of ZooKeeper"),
	"master_detector":    changed("agents and clients have a list of masters, and ask them who leads"),

	"authenticate_http_readonly authenticate_http_readwrite": partOf(realmNote, boolean),
	"http_authenticators": partOf("authentication blocks, in the same order, if authentication is on", text),
	"acls":                by((*Migration).acls, "acls/data.json in the policies' folder, unless another authorizer is in use").json(),
	"firewall_rules":      to("/disabled_endpoints", disabledEndpoints).json(),

	"LIBPROCESS_SSL_ENABLED LIBPROCESS_SSL_REQUIRE_CLIENT_CERT LIBPROCESS_SSL_REQUIRE_CERT": partOf("the tls block", boolean),
	"LIBPROCESS_SSL_CERT_FILE LIBPROCESS_SSL_KEY_FILE":                                      partOf("the tls block", text),
	"LIBPROCESS_SSL_CA_FILE":           partOf("", text).but("becomes ca_file. Whoever has a certificate from this CA can join as an agent"),
	"LIBPROCESS_SSL_SUPPORT_DOWNGRADE": obsolete("a setting of libprocess. With TLS, all clients must use HTTPS"),

	"modules modules_dir": toDo("Mesos's modules can't be loaded; replace each with a plugin (`mezzo plugin new`)"),
	"hooks":               toDo("replace each hook with a plugin of the kind hook"),

	"log_dir":                   by((*Migration).logFile, "file in log, with rotation"),
	"logging_level":             to("log/level", choice(map[string]any{"INFO": "info", "WARNING": "warn", "ERROR": "error"}, "INFO, WARNING or ERROR")),
	"external_log_file":         to("log/external_file", text),
	"quiet":                     partOf("quiet in log, if there is a log file", boolean),
	"logger":                    changed("the log block says where the log goes"),
	"logbufsecs":                changed("the log is written at once"),
	"memory_profiling":          changed("profiles are always available: `mezzo profile`"),
	"initialize_driver_logging": obsolete("a setting of the drivers that use libprocess"),
}

func (m *Migration) domain(value string) error {
	var d struct {
		Fault struct{ Region, Zone struct{ Name string } } `json:"fault_domain"`
	}
	if err := decode(value, &d); err != nil {
		return err
	}
	if d.Fault.Region.Name == "" || d.Fault.Zone.Name == "" {
		return errors.New("it needs a fault_domain with the names of a region and a zone")
	}
	m.set("/region", d.Fault.Region.Name)
	m.set("/zone", d.Fault.Zone.Name)
	return nil
}

func (m *Migration) logFile(dir string) error {
	m.set("log/file", path.Join(dir, "mezzo-"+m.options.Daemon+".log"))
	if m.on("quiet") {
		m.set("log/quiet", true)
	}
	return nil
}

func (m *Migration) ip() string { return cmp.Or(m.value("ip"), m.value("LIBPROCESS_IP"), "0.0.0.0") }

func (m *Migration) local() bool { return net.ParseIP(m.ip()).IsLoopback() }

// advertised returns the host that others should connect to.
func (m *Migration) advertised() string {
	host := m.ip()
	if net.ParseIP(host).IsUnspecified() {
		host = cmp.Or(m.value("hostname"), m.options.Hostname)
	}
	return cmp.Or(m.value("advertise_ip"), m.value("LIBPROCESS_ADVERTISE_IP"), host)
}

func (m *Migration) listen() {
	port := cmp.Or(m.value("port"), map[string]string{"master": "5050", "agent": "5051"}[m.options.Daemon])
	listen := net.JoinHostPort(m.ip(), port)
	m.set("/listen", listen)
	if advertise := net.JoinHostPort(m.advertised(), cmp.Or(m.value("advertise_port"), m.value("LIBPROCESS_ADVERTISE_PORT"), port)); advertise != listen {
		m.set("/advertise", advertise)
	}
}

// hostname keeps the name of a daemon that Mesos calls by its address.
func (m *Migration) hostname() {
	if m.value("hostname") != "" || m.value("hostname_lookup") == "" || m.on("hostname_lookup") {
		return
	}
	if ip := cmp.Or(m.value("advertise_ip"), m.value("LIBPROCESS_ADVERTISE_IP"), m.ip()); net.ParseIP(ip).IsUnspecified() {
		m.say(ToDo, "hostname_lookup", "set hostname to this machine's address, as Mesos did; the flags don't say what that is")
	} else {
		m.set("/hostname", ip)
	}
}

// stateDir returns a folder that Mesos doesn't use.
func (m *Migration) stateDir() string {
	if dir := m.value("work_dir"); dir != "" {
		return path.Join(path.Clean(dir)+"-mezzo", m.options.Daemon)
	}
	return "/var/lib/mezzo/" + m.options.Daemon
}
