//go:build linux

package cni

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/internal/netns"
	"github.com/mezzo-cluster/mezzo/sdk"
)

// Config is the plugin's config block.
type Config struct {
	ConfigDir    string        `config:"config_dir" default:"/etc/cni/net.d" doc:"Folder with the networks' CNI configurations: .conflist, .conf and .json files, and other files that have one, except hidden files and copies such as web.conf.bak. The plugin reads it again for each container."`
	PluginDirs   []string      `config:"plugin_dirs" default:"[\"/opt/cni/bin\", \"/usr/lib/cni\"]" min:"1" doc:"Folders to search for CNI plugins."`
	Timeout      time.Duration `config:"timeout" default:"20s" min:"1s" max:"10m" doc:"How long a CNI plugin may take. After that it's killed, and the launch fails."`
	MaxAddresses *int          `config:"max_addresses_per_principal" min:"0" doc:"How many containers of one principal can have an address in each network. 0 means no limit. If this is set, max_address_share is ignored. Frameworks without a principal have no limit."`
	AddressShare int           `config:"max_address_share" default:"100" min:"1" max:"100" doc:"How many percent one principal can have of the addresses that others have left in a network. With 75 and a /24, the first can have 189, and the next 48. 100 means no limit. With less, the limit is 250 addresses in networks that don't use host-local."`
	MaxMappings  int           `config:"max_port_mappings_per_principal" default:"0" min:"0" doc:"How many port mappings the containers of one principal can have together. Each one makes all launches in networks a little slower. 0 means no limit. Frameworks without a principal have no limit."`
	Ports        *Ports        `config:"ports" doc:"Checks the ports of tasks that use the machine's network. Without this block, they can listen on any port."`
	DNS          []DNS         `config:"dns" doc:"DNS servers for containers in networks whose CNI plugins don't return any. The first block that applies to a network is used. Without one, containers use the machine's servers."`
}

// DNS says how containers resolve names.
type DNS struct {
	Networks    []string `config:"networks" doc:"Networks that the block applies to. The default is all."`
	Nameservers []string `config:"nameservers,required" min:"1" doc:"IP addresses of the DNS servers."`
	Search      []string `config:"search" doc:"Domains to search for short names."`
	Options     []string `config:"options" doc:"Options of resolv.conf(5), such as ndots:2."`
}

// check returns an error for each invalid value.
func (c Config) check() error {
	var errs []error
	if !filepath.IsAbs(c.ConfigDir) {
		errs = append(errs, sdk.ConfigError(fmt.Errorf("%q is not an absolute path", c.ConfigDir), "config_dir"))
	}
	for i, dir := range c.PluginDirs {
		if !filepath.IsAbs(dir) || strings.Contains(dir, ":") {
			errs = append(errs, sdk.ConfigError(fmt.Errorf("%q is not an absolute path without colons", dir), "plugin_dirs", i))
		}
	}
	if c.Ports != nil {
		if _, err := c.Ports.bounds(); err != nil {
			errs = append(errs, sdk.ConfigError(err, "ports", "only"))
		}
	}
	for i, d := range c.DNS {
		errs = append(errs, netns.DNS{Nameservers: d.Nameservers, Search: d.Search, Options: d.Options}.Check("dns", i))
	}
	return errors.Join(errs...)
}

// warn tells the operator about networks that no container could join at the moment.
func (c Config) warn(host sdk.Host) {
	if _, err := os.Stat(c.ConfigDir); err != nil {
		host.Warn(fmt.Errorf("containers can't join networks yet: %w", err), "config_dir")
		return
	}
	networks, _, err := readNetworks(c.ConfigDir)
	if err != nil {
		host.Warn(err, "config_dir")
	}
	for _, n := range networks {
		if err := n.replacePortMapper(c.PluginDirs); err != nil {
			host.Warn(fmt.Errorf("containers can't join network %q: %w", n.list.Name, err), "config_dir")
			continue
		}
		for _, p := range n.list.Plugins {
			if _, err := findPlugin(p.Network.Type, c.PluginDirs); err != nil {
				host.Warn(fmt.Errorf("containers can't join network %q: %w", n.list.Name, err), "plugin_dirs")
			}
		}
	}
}

// dnsOf returns the block that applies to a connection, or nil.
func (c Config) dnsOf(to connection) *DNS {
	for i, d := range c.DNS {
		if len(d.Networks) == 0 || slices.Contains(d.Networks, to.Network) || to.Alias != "" && slices.Contains(d.Networks, to.Alias) {
			return &c.DNS[i]
		}
	}
	return nil
}
