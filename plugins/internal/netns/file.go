//go:build linux

package netns

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// validHostname matches valid host names. It also allows underscores, because Docker does.
var validHostname = regexp.MustCompile(`^[a-zA-Z0-9]([a-zA-Z0-9_.-]{0,62}[a-zA-Z0-9])?$`)

// Hostname returns the host name that the task asks for. The default is the container's ID.
func Hostname(s isolator.Spec) (string, error) {
	const longest = 64
	switch {
	case s.Hostname == "" && len(s.Container.ID) > longest:
		return s.Container.ID[:longest], nil
	case s.Hostname == "":
		return s.Container.ID, nil
	case !validHostname.MatchString(s.Hostname):
		return "", sdk.Errorf(sdk.InvalidArgument, "%q is not a host name: want up to %d letters, digits, dots and dashes", s.Hostname, longest)
	default:
		return s.Hostname, nil
	}
}

// containerFiles are the files that containers get instead of the machine's.
var containerFiles = []string{"/etc/hosts", "/etc/hostname", "/etc/resolv.conf"}

// Files describes the files that a container gets in /etc.
type Files struct {
	Hostname string
	// Addresses are the addresses that the host name resolves to.
	Addresses []string
	DNS       DNS
}

// DNS is the content of resolv.conf(5). If Nameservers is empty, the container gets the machine's resolv.conf instead.
type DNS struct {
	Nameservers []string
	Domain      string
	Search      []string
	Options     []string
}

// Check returns an error for each invalid value. The path argument locates the DNS block in the plugin's configuration.
func (d DNS) Check(path ...any) error {
	var errs []error
	for j, s := range d.Nameservers {
		if _, err := netip.ParseAddr(s); err != nil {
			errs = append(errs, sdk.ConfigError(fmt.Errorf("%q is not an IP address", s), slices.Concat(path, []any{"nameservers", j})...))
		}
	}
	for name, list := range map[string][]string{"search": d.Search, "options": d.Options} {
		for j, s := range list {
			if s == "" || strings.ContainsAny(s, " \t\r\n") {
				errs = append(errs, sdk.ConfigError(fmt.Errorf("%q is empty or contains spaces", s), slices.Concat(path, []any{name, j})...))
			}
		}
	}
	return errors.Join(errs...)
}

// Write writes the files into a folder.
func (f Files) Write(folder string) error {
	resolver, err := resolverFile(f.DNS)
	if err != nil {
		return err
	}
	for name, content := range map[string][]byte{
		"hosts": f.hosts(), "hostname": []byte(f.Hostname + "\n"), "resolv.conf": resolver,
	} {
		file := filepath.Join(folder, name)
		if err := os.WriteFile(file, content, 0o644); err != nil {
			return err
		}
		if err := os.Chmod(file, 0o644); err != nil { // every user must be able to read the file, whatever the umask
			return err
		}
	}
	return nil
}

// FileMounts returns the mounts for the files that Files.Write put in a folder. They're read-only, because otherwise a task could
// write to them without limit. For a container without its own root filesystem, files that don't exist on the machine are skipped.
func FileMounts(folder string, s isolator.Spec) []isolator.Mount {
	var out []isolator.Mount
	for _, name := range containerFiles {
		if _, err := os.Stat(name); err != nil && len(s.RootFS) == 0 {
			continue
		}
		out = append(out, isolator.Mount{
			Destination: name, Type: "bind", Source: filepath.Join(folder, filepath.Base(name)),
			Options: []string{"ro", "nosuid", "nodev", "noexec"},
		})
	}
	return out
}

func (f Files) hosts() []byte {
	var b bytes.Buffer
	b.WriteString("127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n")
	for _, a := range f.Addresses {
		fmt.Fprintf(&b, "%s %s\n", a, f.Hostname)
	}
	return b.Bytes()
}

// HasMachineServers reports whether file is the default resolv.conf, which a container gets if its network names no servers.
func HasMachineServers(file []byte) bool {
	machines, err := resolverFile(DNS{})
	return err == nil && bytes.Equal(file, machines)
}

// resolverFile returns the content of a resolv.conf for d. If d names no servers, it returns the machine's resolv.conf.
func resolverFile(d DNS) ([]byte, error) {
	if len(d.Nameservers) == 0 {
		return machineResolver("/etc/resolv.conf", "/run/systemd/resolve/resolv.conf")
	}
	var b bytes.Buffer
	if d.Domain != "" {
		fmt.Fprintf(&b, "domain %s\n", d.Domain)
	}
	if len(d.Search) > 0 {
		fmt.Fprintf(&b, "search %s\n", strings.Join(d.Search, " "))
	}
	for _, s := range d.Nameservers {
		fmt.Fprintf(&b, "nameserver %s\n", s)
	}
	if len(d.Options) > 0 {
		fmt.Fprintf(&b, "options %s\n", strings.Join(d.Options, " "))
	}
	return b.Bytes(), nil
}

// machineResolver returns the machine's resolv.conf. If that file only lists loopback servers, which containers can't
// reach, it returns systemd-resolved's list of upstream servers instead.
func machineResolver(usual, systemd string) ([]byte, error) {
	b, err := os.ReadFile(usual)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	if onlyLoopback(b) {
		if forwarded, err := os.ReadFile(systemd); err == nil {
			return forwarded, nil
		}
	}
	return b, nil
}

// onlyLoopback reports whether a resolv.conf lists at least one server, and only loopback servers.
func onlyLoopback(b []byte) bool {
	found := false
	for lines := bufio.NewScanner(bytes.NewReader(b)); lines.Scan(); {
		fields := strings.Fields(lines.Text())
		if len(fields) < 2 || fields[0] != "nameserver" {
			continue
		}
		if a, err := netip.ParseAddr(fields[1]); err != nil || !a.IsLoopback() {
			return false
		}
		found = true
	}
	return found
}
