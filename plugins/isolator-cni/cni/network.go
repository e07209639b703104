//go:build linux

package cni

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/containernetworking/cni/libcni"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/mesosjson"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// network is a network that containers can join.
type network struct {
	file string
	list *libcni.NetworkConfigList
}

// endings are those that CNI's conventions give to configurations.
var endings = []string{".conflist", ".conf", ".json"}

// setAside matches the names of hidden files, and of copies such as web.conf.bak.
var setAside = regexp.MustCompile(`^\.|\.(conflist|conf|json)[^a-z]`)

// readNetworks reads the configurations in a folder. If some are invalid, it returns the others and an error. Like Mesos, it also tries
// the files with other endings. It ignores those that don't configure another network, and returns their names.
func readNetworks(dir string) (out []network, ignored []string, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, nil, fmt.Errorf("read the networks: %w", err)
	}
	var errs []error
	var others []string
	for _, e := range entries {
		file := filepath.Join(dir, e.Name())
		if e.IsDir() {
			continue
		}
		if !slices.Contains(endings, filepath.Ext(file)) {
			others = append(others, file)
			continue
		}
		list, err := readNetwork(file, filepath.Ext(file) == ".conflist")
		if err != nil {
			errs = append(errs, fmt.Errorf("network configuration %s: %w", file, err))
			continue
		}
		if same := find(out, list.Name); same != nil {
			errs = append(errs, fmt.Errorf("network %q is configured twice, in %s and %s", list.Name, same.file, file))
		}
		out = append(out, network{file, list})
	}
	for _, file := range others {
		if list := tryNetwork(file); list != nil && find(out, list.Name) == nil {
			out = append(out, network{file, list})
		} else {
			ignored = append(ignored, filepath.Base(file))
		}
	}
	return out, ignored, errors.Join(errs...)
}

// tryNetwork reads a file whose name doesn't say what it is. It returns nil unless that's a configuration.
func tryNetwork(file string) *libcni.NetworkConfigList {
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() || setAside.MatchString(info.Name()) {
		return nil
	}
	for _, isList := range []bool{false, true} {
		if list, err := readNetwork(file, isList); err == nil {
			return list
		}
	}
	return nil
}

// readNetwork reads a file with a list of CNI plugins, or with a single one.
func readNetwork(file string, isList bool) (*libcni.NetworkConfigList, error) {
	if isList {
		return libcni.NetworkConfFromFile(file)
	}
	single, err := libcni.ConfFromFile(file)
	if err != nil {
		return nil, err
	}
	if single.Network.Name == "" {
		return nil, errors.New("it has no name")
	}
	return libcni.ConfListFromConf(single)
}

func find(all []network, name string) *network {
	i := slices.IndexFunc(all, func(n network) bool { return n.list.Name == name })
	if i < 0 {
		return nil
	}
	return &all[i]
}

// findNetwork returns the network with a name. Invalid configurations of other networks don't matter, except that one of them may be meant
// as dockerBridge. Only if none is invalid does mesosBridge stand in for that.
func findNetwork(dir, name string) (*network, error) {
	all, ignored, err := readNetworks(dir)
	if name == dockerBridge && err == nil && find(all, name) == nil && find(all, mesosBridge) != nil {
		name = mesosBridge
	}
	var found []network
	names := make([]string, 0, len(all))
	for _, n := range all {
		if n.list.Name == name {
			found = append(found, n)
		}
		names = append(names, n.list.Name)
	}
	note := ""
	if len(ignored) > 0 {
		note = " (ignored files: " + strings.Join(ignored, ", ") + ")"
	}
	switch {
	case len(found) == 1:
		return &found[0], nil
	case err != nil:
		return nil, sdk.Errorf(sdk.FailedPrecondition, "there is no valid configuration of network %q: %w", name, err)
	case len(names) == 0:
		return nil, sdk.Errorf(sdk.FailedPrecondition, "there is no network %q: %s has no network configurations%s", name, dir, note)
	default:
		return nil, sdk.Errorf(sdk.FailedPrecondition, "there is no network %q; the networks of this machine are %s%s", name, strings.Join(names, ", "), note)
	}
}

// Capabilities of CNI plugins, by the names that the CNI conventions give them.
const (
	portsCapability     = "portMappings"
	addressesCapability = "ips"
)

// mapsPorts reports whether one of the network's CNI plugins forwards ports.
func (n *network) mapsPorts() bool {
	return slices.ContainsFunc(n.list.Plugins, func(p *libcni.PluginConfig) bool {
		return p.Network.Capabilities[portsCapability] || p.Network.Type == mesosPortMapper
	})
}

// forTask returns the network's configuration for a connection. The result is complete: it doesn't depend on any file. It includes
// the task's port mappings. The rest of the task's network_info is in connection.Info.
func (n *network) forTask(asked isolator.Network) (json.RawMessage, error) {
	return withInfo(n.list, networkInfo(isolator.Network{Name: asked.Name, Ports: asked.Ports}))
}

// list returns the configuration for the connection's CNI plugins. The result can take a megabyte of memory, so call it only from inSlot's callback.
func (c connection) list() (*libcni.NetworkConfigList, error) {
	list, err := libcni.NetworkConfFromBytes(c.Config)
	if err != nil || len(c.Info) == 0 {
		return list, err
	}
	var info mesos.NetworkInfo
	if err := proto.Unmarshal(c.Info, &info); err != nil {
		return nil, fmt.Errorf("decode network_info: %w", err)
	}
	config, err := withInfo(list, &info)
	if err != nil {
		return nil, err
	}
	return libcni.NetworkConfFromBytes(config)
}

// withInfo returns a network's configuration with a network_info in args, where Mesos's CNI plugins look for it.
func withInfo(list *libcni.NetworkConfigList, asked *mesos.NetworkInfo) (json.RawMessage, error) {
	info, err := mesosjson.Marshal(asked)
	if err != nil {
		return nil, fmt.Errorf("encode network_info: %w", err)
	}
	var plugins []json.RawMessage
	for _, p := range list.Plugins {
		var config struct {
			Args map[string]any `json:"args"`
		}
		if err := json.Unmarshal(p.Bytes, &config); err != nil {
			return nil, fmt.Errorf("args of CNI plugin %s: %w", p.Network.Type, err)
		}
		if config.Args == nil {
			config.Args = map[string]any{}
		}
		config.Args["org.apache.mesos"] = map[string]any{"network_info": json.RawMessage(info)}
		p, err := libcni.InjectConf(p, map[string]any{"args": config.Args})
		if err != nil {
			return nil, err
		}
		plugins = append(plugins, p.Bytes)
	}
	return json.Marshal(map[string]any{
		"name": list.Name, "cniVersion": list.CNIVersion, "plugins": plugins, "loadOnlyInlinedPlugins": true,
	})
}

// networkInfo returns what the task asked for in Mesos's words.
func networkInfo(n isolator.Network) *mesos.NetworkInfo {
	info := &mesos.NetworkInfo{Name: &n.Name, Groups: n.Groups}
	for _, a := range n.Addresses {
		info.IpAddresses = append(info.IpAddresses, &mesos.NetworkInfo_IPAddress{IpAddress: &a})
	}
	for _, key := range sortedKeys(n.Labels) {
		value := n.Labels[key]
		if info.Labels == nil {
			info.Labels = &mesos.Labels{}
		}
		info.Labels.Labels = append(info.Labels.Labels, &mesos.Label{Key: &key, Value: &value})
	}
	for _, p := range n.Ports {
		info.PortMappings = append(info.PortMappings, &mesos.NetworkInfo_PortMapping{
			HostPort: &p.HostPort, ContainerPort: &p.ContainerPort, Protocol: &p.Protocol,
		})
	}
	return info
}
