//go:build linux

package cni

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/containernetworking/cni/libcni"
)

const (
	// mesosPortMapper is a CNI plugin that runs another plugin (its delegate), and takes port mappings from the task's network_info.
	mesosPortMapper = "mesos-cni-port-mapper"
	// dockerBridge is the network that tasks in bridge mode use. Mesos clusters usually call that network mesosBridge.
	dockerBridge, mesosBridge = "bridge", "mesos-bridge"
	// chainingVersion is a CNI version that supports chained plugins. portmap needs chaining to get the previous plugin's result.
	chainingVersion = "0.3.1"
)

// replacePortMapper swaps mesosPortMapper for its delegate plus portmap. It keeps an installed mesosPortMapper if portmap is missing.
func (n *network) replacePortMapper(pluginDirs []string) error {
	at := slices.IndexFunc(n.list.Plugins, func(p *libcni.PluginConfig) bool { return p.Network.Type == mesosPortMapper })
	if at < 0 {
		return nil
	}
	_, noPortmap := findPlugin("portmap", pluginDirs)
	if _, err := findPlugin(mesosPortMapper, pluginDirs); err == nil && noPortmap != nil {
		return nil
	}
	replacement, version, err := portMapperChain(n.list.Plugins[at].Bytes)
	if err != nil {
		return fmt.Errorf("%s: %w", mesosPortMapper, err)
	}
	n.list.Plugins = slices.Replace(n.list.Plugins, at, at+1, replacement...)
	if n.list.CNIVersion = cmp.Or(version, n.list.CNIVersion); slices.Contains([]string{"", "0.1.0", "0.2.0"}, n.list.CNIVersion) {
		n.list.CNIVersion = chainingVersion
	}
	return nil
}

// portMapperChain returns the plugins that are equivalent to a mesosPortMapper configuration, and the delegate's CNI version.
func portMapperChain(config []byte) ([]*libcni.PluginConfig, string, error) {
	var mapper struct {
		Delegate map[string]json.RawMessage `json:"delegate"`
		Excluded []string                   `json:"excludeDevices"`
		Args     json.RawMessage            `json:"args"`
	}
	if err := json.Unmarshal(config, &mapper); err != nil {
		return nil, "", err
	}
	if mapper.Delegate["type"] == nil {
		return nil, "", errors.New("it needs a delegate with a type")
	}
	if mapper.Args != nil {
		mapper.Delegate["args"] = mapper.Args
	}
	portmap := map[string]any{"type": "portmap", "capabilities": map[string]bool{portsCapability: true}}
	if n := len(mapper.Excluded); n > 0 {
		condition := []string{"!", "-i", mapper.Excluded[n-1]} // a rule can name only one device; Mesos also uses the last one
		portmap["conditionsV4"], portmap["conditionsV6"] = condition, condition
	}
	var chain []*libcni.PluginConfig
	for _, plugin := range []any{mapper.Delegate, portmap} {
		text, _ := json.Marshal(plugin) // can't fail: the values are plain JSON data
		p, err := libcni.NetworkPluginConfFromBytes(text)
		if err != nil {
			return nil, "", fmt.Errorf("delegate: %w", err)
		}
		chain = append(chain, p)
	}
	return chain, chain[0].Network.CNIVersion, nil
}
