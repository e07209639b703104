//go:build linux

package cni

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/containernetworking/cni/libcni"
	"github.com/containernetworking/cni/pkg/types"
	current "github.com/containernetworking/cni/pkg/types/100"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/plugins/internal/netns"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// noNetwork is the network of containers that have only a loopback interface. It needs no configuration.
const noNetwork = "none"

// maxAsked is how many addresses a container can ask for in one network. Thousands would make its record slow to read.
const maxAsked = 100

// leavesAlone reports whether isolator-cluster has to connect a container. That plugin also refuses further networks.
func (i *Isolator) leavesAlone(asked []isolator.Network) bool {
	if !slices.ContainsFunc(asked, func(n isolator.Network) bool { return n.Name == clusternet.Name }) {
		return false
	}
	own, _, _ := readNetworks(i.config.ConfigDir) // invalid files matter only to the tasks that need them
	return find(own, clusternet.Name) == nil
}

// plan returns the connections that a container needs, from the networks' present configurations.
func (i *Isolator) plan(asked []isolator.Network) ([]connection, error) {
	var out []connection
	for _, a := range asked {
		if a.Name == noNetwork {
			if len(asked) > 1 || len(a.Ports) > 0 || len(a.Addresses) > 0 {
				return nil, sdk.Errorf(sdk.InvalidArgument, "a container in network %q has only a loopback interface: "+
					"it can't have other networks, addresses or port mappings", noNetwork)
			}
			return []connection{{Network: noNetwork}}, nil
		}
		if len(a.Addresses) > maxAsked {
			return nil, sdk.Errorf(sdk.InvalidArgument, "the task asks for %d addresses in network %q, and the limit is %d", len(a.Addresses), a.Name, maxAsked)
		}
		n, err := findNetwork(i.config.ConfigDir, a.Name)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(out, func(c connection) bool { return c.Network == n.list.Name }) {
			return nil, sdk.Errorf(sdk.InvalidArgument, "the task asks for network %q twice", n.list.Name)
		}
		if err := n.replacePortMapper(i.config.PluginDirs); err != nil {
			return nil, sdk.Errorf(sdk.FailedPrecondition, "use network configuration %s: %w", n.file, err)
		}
		if len(a.Ports) > 0 && !n.mapsPorts() {
			return nil, sdk.Errorf(sdk.FailedPrecondition, "network %q can't forward ports to containers: "+
				`add {"type": "portmap", "capabilities": {"portMappings": true}} to the plugins in %s`, a.Name, n.file)
		}
		for _, p := range n.list.Plugins {
			if _, err := findPlugin(p.Network.Type, i.config.PluginDirs); err != nil {
				return nil, sdk.Errorf(sdk.FailedPrecondition, "use network configuration %s: %w", n.file, err)
			}
		}
		c := connection{Network: n.list.Name, Interface: "eth" + strconv.Itoa(len(out)), Capabilities: capabilities(a), size: n.size()}
		if a.Name != c.Network {
			c.Alias = a.Name
		}
		if c.Config, err = n.forTask(a); err != nil {
			return nil, sdk.Errorf(sdk.FailedPrecondition, "use network configuration %s: %w", n.file, err)
		}
		if len(a.Groups)+len(a.Labels)+len(a.Addresses) > 0 {
			if c.Info, err = proto.Marshal(networkInfo(a)); err != nil {
				return nil, sdk.Errorf(sdk.InvalidArgument, "encode network_info: %w", err)
			}
		}
		out = append(out, c)
	}
	return out, nil
}

// capabilities returns what CNI plugins with the capabilities get in runtimeConfig.
func capabilities(n isolator.Network) map[string]any {
	out := map[string]any{}
	var ports []any // the same type as in a record loaded from JSON
	for _, p := range n.Ports {
		ports = append(ports, map[string]any{"hostPort": p.HostPort, "containerPort": p.ContainerPort, "protocol": p.Protocol})
	}
	if len(ports) > 0 {
		out[portsCapability] = ports
	}
	if len(n.Addresses) > 0 {
		out[addressesCapability] = n.Addresses
	}
	return out
}

// cniFor returns the library and its arguments for one connection. The library keeps the results of CNI plugins in the container's
// folder.
func (i *Isolator) cniFor(c isolator.Container, r *record, to connection) (*libcni.CNIConfig, *libcni.RuntimeConf) {
	run := &session{i.runner, r.Principal, c.ID, filepath.Join(i.folder(c), "result-"+to.Interface+".json")}
	lib := libcni.NewCNIConfigWithCacheDir(r.PluginDirs, filepath.Join(i.folder(c), "cache"), run)
	args := &libcni.RuntimeConf{ContainerID: c.ID, IfName: to.Interface, CapabilityArgs: to.Capabilities}
	if path := netns.Path(c); netns.Exists(path) {
		args.NetNS = path
	}
	return lib, args
}

// connect runs a network's CNI plugins with ADD, and checks what they say about the result.
func (i *Isolator) connect(ctx context.Context, c isolator.Container, r *record, to *connection) (types.DNS, error) {
	if to.Network == noNetwork {
		return types.DNS{}, nil
	}
	lib, args := i.cniFor(c, r, *to)
	var answer types.Result
	err := i.runner.inSlot(ctx, queue{principal: r.Principal}, func() error {
		list, err := to.list()
		if err != nil {
			return err
		}
		answer, err = lib.AddNetworkList(ctx, list, args)
		return err
	})
	if err != nil {
		return types.DNS{}, sdk.Errorf(codeOf(err), "connect to network %q: %w", to.Network, err)
	}
	result, err := current.NewResultFromResult(answer)
	if err != nil {
		return types.DNS{}, sdk.Errorf(sdk.FailedPrecondition, "connect to network %q: read the CNI plugins' result: %w", to.Network, err)
	}
	to.Addresses = containerAddresses(result)
	if err := checkAddresses(args.NetNS, *to); err != nil {
		return types.DNS{}, sdk.Errorf(sdk.FailedPrecondition, "connect to network %q: %w", to.Network, err)
	}
	return result.DNS, nil
}

// codeOf returns whether connecting again could help.
func codeOf(err error) sdk.Code {
	var told *types.Error
	// With status 4, iptables says that somebody else has changed the firewall at the same time. It happens when a machine's first
	// containers are connected: the CNI plugins make chains for all of them.
	const race = "exit status 4"
	switch {
	case errors.As(err, &told) && (told.Code == types.ErrTryAgainLater || strings.Contains(told.Msg, race)), errors.Is(err, syscall.ETXTBSY):
		return sdk.Unavailable
	case errors.Is(err, context.Canceled):
		return sdk.Aborted
	default:
		return sdk.FailedPrecondition
	}
}

// containerAddresses returns the addresses that a result has for the container, and not for bridges on the machine.
func containerAddresses(r *current.Result) []string {
	var out []string
	for _, ip := range r.IPs {
		if n := ip.Interface; n != nil && *n >= 0 && *n < len(r.Interfaces) && r.Interfaces[*n].Sandbox == "" {
			continue
		}
		out = append(out, ip.Address.IP.String())
	}
	return out
}

// checkAddresses returns an error if the container's interface lacks an address that CNI plugins have reported, or that the task
// has asked for.
func checkAddresses(namespace string, to connection) error {
	if asked, ok := to.Capabilities[addressesCapability].([]string); ok {
		for _, a := range asked {
			if !slices.Contains(to.Addresses, a) {
				return fmt.Errorf("the task asks for the address %s, but the CNI plugins gave it %v; "+
					`the IPAM plugin needs "capabilities": {"ips": true}`, a, to.Addresses)
			}
		}
	}
	if len(to.Addresses) == 0 {
		return nil
	}
	var have []string
	err := netns.Do(namespace, func() (err error) {
		have, err = addressesOf(to.Interface)
		return err
	})
	if err != nil {
		return fmt.Errorf("the CNI plugins report success, but interface %s can't be read: %w", to.Interface, err)
	}
	for _, a := range to.Addresses {
		if !slices.Contains(have, a) {
			return fmt.Errorf("the CNI plugins report the address %s, but interface %s has %v", a, to.Interface, have)
		}
	}
	return nil
}

// disconnect runs a network's CNI plugins with DEL. Without an earlier ADD, that does nothing.
func (i *Isolator) disconnect(ctx context.Context, c isolator.Container, r *record, from connection) error {
	if from.Network == noNetwork {
		return nil
	}
	lib, args := i.cniFor(c, r, from)
	err := i.runner.inSlot(ctx, queue{principal: r.Principal, disconnecting: true}, func() error {
		list, err := from.list()
		if err != nil {
			return err
		}
		return i.deleting.Do(ctx, c.ID, 1, func() error { return lib.DelNetworkList(ctx, list, args) })
	})
	if err == nil {
		err = i.endFlows(ctx, r.Principal, i.flowsOf(c, from))
	}
	if err != nil {
		return sdk.Errorf(codeOf(err), "disconnect from network %q: %w", from.Network, err)
	}
	return nil
}

// addressesOf returns the IP addresses of an interface in the current network namespace.
func addressesOf(name string) ([]string, error) {
	i, err := net.InterfaceByName(name)
	if err != nil {
		return nil, err
	}
	all, err := i.Addrs()
	if err != nil {
		return nil, err
	}
	out := make([]string, 0, len(all))
	for _, a := range all {
		if n, ok := a.(*net.IPNet); ok {
			out = append(out, n.IP.String())
		}
	}
	return out, nil
}
