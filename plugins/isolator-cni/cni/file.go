//go:build linux

package cni

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// containerFiles are the files that containers get instead of the machine's.
var containerFiles = []string{"/etc/hosts", "/etc/hostname", "/etc/resolv.conf"}

// writeFiles writes the container's files into its folder.
func (i *Isolator) writeFiles(c isolator.Container, r *record, dns types.DNS) error {
	resolver, err := resolverFile(dns)
	if err != nil {
		return err
	}
	for name, content := range map[string][]byte{
		"hosts": hostsFile(r), "hostname": []byte(r.Hostname + "\n"), "resolv.conf": resolver,
	} {
		file := filepath.Join(i.folder(c), name)
		if err := os.WriteFile(file, content, 0o644); err != nil {
			return err
		}
		if err := os.Chmod(file, 0o644); err != nil { // every user reads them, whatever the umask
			return err
		}
	}
	return nil
}

// fileMounts returns the mounts of the container's files. They are read-only because nothing limits how much a task could write
// to them. Containers without their own root filesystem can only see files instead of existing ones.
func (i *Isolator) fileMounts(s isolator.Spec) []isolator.Mount {
	var out []isolator.Mount
	for _, name := range containerFiles {
		if _, err := os.Stat(name); err != nil && len(s.RootFS) == 0 {
			continue
		}
		out = append(out, isolator.Mount{
			Destination: name, Type: "bind", Source: filepath.Join(i.folder(s.Container), filepath.Base(name)),
			Options: []string{"ro", "nosuid", "nodev", "noexec"},
		})
	}
	return out
}

// hostsFile returns /etc/hosts. The container's name stands for its addresses in the first network that has any.
func hostsFile(r *record) []byte {
	var b bytes.Buffer
	b.WriteString("127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n")
	for _, c := range r.Connections {
		for _, a := range c.Addresses {
			fmt.Fprintf(&b, "%s %s\n", a, r.Hostname)
		}
		if len(c.Addresses) > 0 {
			break
		}
	}
	return b.Bytes()
}

// addDNS adds the servers of a network: those that its CNI plugins have returned, or else the configured ones.
func (i *Isolator) addDNS(all *types.DNS, to connection, told types.DNS) {
	if len(told.Nameservers) == 0 {
		d := i.config.dnsOf(to)
		if d == nil {
			return
		}
		told = types.DNS{Nameservers: d.Nameservers, Search: d.Search, Options: d.Options}
	}
	all.Nameservers = appendMissing(all.Nameservers, told.Nameservers)
	all.Search = appendMissing(all.Search, told.Search)
	all.Options = appendMissing(all.Options, told.Options)
	if told.Domain != "" {
		all.Domain = told.Domain
	}
}

func appendMissing(to, from []string) []string {
	for _, s := range from {
		if !slices.Contains(to, s) {
			to = append(to, s)
		}
	}
	return to
}

// resolverFile returns /etc/resolv.conf with these servers, or the machine's if there are none.
func resolverFile(d types.DNS) ([]byte, error) {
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

// machineResolver returns the machine's resolv.conf. If all its servers listen on the machine's loopback interface, where
// containers can't reach them, it returns the file in which systemd-resolved lists the servers that it forwards to.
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

// onlyLoopback reports whether a resolv.conf has servers and containers can reach none of them.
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
