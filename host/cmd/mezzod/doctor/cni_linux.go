package doctor

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

type cniSettings struct {
	ConfigDir  string   `json:"config_dir"`
	PluginDirs []string `json:"plugin_dirs"`
}

// cniPlugin is a CNI network configuration, or one plugin in its list.
type cniPlugin struct {
	Name    string      `json:"name"`
	Type    string      `json:"type"`
	IPMasq  bool        `json:"ipMasq"`
	IPAM    *cniPlugin  `json:"ipam"`
	Plugins []cniPlugin `json:"plugins"`
	// Delegate is the plugin that mesosPortMapper runs.
	Delegate *cniPlugin `json:"delegate"`
}

// mesosPortMapper is the name of a CNI plugin that isolator-cni runs only if portmap isn't installed.
const mesosPortMapper = "mesos-cni-port-mapper"

// all returns p and the plugins that p runs.
func (p cniPlugin) all() (all []cniPlugin) {
	if p.Type != "" {
		all = append(all, p)
	}
	if p.IPAM != nil {
		all = append(all, p.IPAM.all()...)
	}
	if p.Type == mesosPortMapper && p.Delegate != nil {
		all = append(all, p.Delegate.all()...)
	}
	for _, listed := range p.Plugins {
		all = append(all, listed.all()...)
	}
	return all
}

// setAside matches hidden files, and backup copies such as web.conf.bak. isolator-cni skips these files, with one
// exception: it always reads a file whose name ends in .conflist, .conf or .json, even a hidden one.
var setAside = regexp.MustCompile(`^\.|\.(conflist|conf|json)[^a-z]`)

// checkCNI looks for the programs that the networks need. It skips invalid files, because checkConfiguration reports them.
func (m machine) checkCNI(c *cniSettings) (found []Finding) {
	if c == nil {
		return []Finding{fine("isolator-cni isn't configured, so tasks use the machine's network")}
	}
	files, _ := os.ReadDir(m.path(c.ConfigDir))
	var networks []string
	for _, file := range files {
		if name := file.Name(); setAside.MatchString(name) && !slices.Contains([]string{".conflist", ".conf", ".json"}, filepath.Ext(name)) {
			continue
		}
		var network cniPlugin
		if json.Unmarshal([]byte(m.read(filepath.Join(c.ConfigDir, file.Name()))), &network) == nil && network.Name != "" {
			networks, found = append(networks, network.Name), append(found, m.checkNetwork(network, c.PluginDirs)...)
		}
	}
	if len(networks) == 0 {
		return []Finding{warning("", "%s has no networks; docs/networks.md has one to start with", c.ConfigDir)}
	}
	return orOK(found, "networks: %s", strings.Join(networks, ", "))
}

func (m machine) checkNetwork(network cniPlugin, folders []string) (found []Finding) {
	var missing []string
	firewall := false
	for _, p := range network.all() {
		if p.Type == mesosPortMapper && !m.hasProgram(p.Type, folders...) {
			p.Type = "portmap"
		}
		if !m.hasProgram(p.Type, folders...) {
			missing = append(missing, p.Type)
		}
		firewall = firewall || p.IPMasq || p.Type == "portmap" || p.Type == "firewall" || p.Type == mesosPortMapper
	}
	if len(missing) > 0 {
		found = append(found, failure(m.install("containernetworking-plugins"), "network %q needs CNI plugins that aren't in plugin_dirs (%s): %s",
			network.Name, strings.Join(folders, ", "), strings.Join(missing, ", ")))
	}
	if firewall && !m.hasProgram("iptables", usualPath...) {
		found = append(found, failure(m.install("iptables"), "network %q needs iptables", network.Name))
	}
	return found
}
