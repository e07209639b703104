package marathon

import (
	"cmp"
	"strings"
)

// addressRequest is how apps asked for an IP address before Marathon 1.5.
type addressRequest struct {
	NetworkName string            `json:"networkName"`
	Labels      map[string]string `json:"labels"`
	Discovery   struct {
		Ports []struct {
			port
			Number int `json:"number"`
		} `json:"ports"`
	} `json:"discovery"`
}

// modernize converts fields from before Marathon 1.5 to their current form, and adds the default ports that Marathon would add.
func (d *definition) modernize() error {
	if len(d.Fetch) == 0 {
		d.Fetch = each(d.URIs, func(uri string) fetch { return fetch{URI: uri} })
	}
	if d.PortDefinitions == nil && d.Ports != nil {
		d.PortDefinitions = each(d.Ports, func(number int) portDefinition { return portDefinition{Port: number} })
	}
	c := &d.Container
	if c.Docker.PortMappings != nil && (c.PortMappings == nil || len(c.Docker.PortMappings) > 0) {
		c.PortMappings = c.Docker.PortMappings
	}
	if a := d.IPAddress; a != nil && len(a.Discovery.Ports) > 0 {
		c.PortMappings = nil
		for _, p := range a.Discovery.Ports {
			c.PortMappings = append(c.PortMappings, portMapping{port: p.port, ContainerPort: p.Number})
		}
	}
	err := d.modernizeNetworks()
	d.URIs, d.Ports, d.IPAddress, c.Docker.Network, c.Docker.PortMappings = nil, nil, nil, "", nil
	d.normalizePorts()
	return err
}

func (d *definition) modernizeNetworks() error {
	a := cmp.Or(d.IPAddress, &addressRequest{})
	switch kind := strings.ToUpper(d.Container.Docker.Network); {
	case kind == "" && d.IPAddress == nil:
	case kind == "HOST":
		d.Networks = []network{{Mode: hostMode}}
	case kind == "BRIDGE", kind == "" && a.NetworkName == "mesos-bridge":
		d.Networks = []network{{Mode: bridgeMode, Labels: a.Labels}}
	case kind == "USER" && d.IPAddress == nil && len(d.Networks) > 0 && d.Networks[0].Name != "": // keep the existing network name
	case kind == "USER", kind == "":
		d.Networks = []network{{Mode: containerMode, Name: a.NetworkName, Labels: a.Labels}}
	default:
		return invalid("container/docker/network", "must be HOST, BRIDGE or USER")
	}
	return nil
}

// normalizePorts adds an app's default port mappings. An app on the agent's network gets no mappings.
func (d *definition) normalizePorts() {
	c := &d.Container
	if len(d.Networks) == 0 || strings.EqualFold(d.Networks[0].Mode, hostMode) {
		if len(c.PortMappings) > 0 {
			d.warn("container/portMappings", "ignored, because the app uses its agent's network")
		}
		c.PortMappings = nil
		return
	}
	if c.PortMappings == nil {
		c.PortMappings = []portMapping{{port: port{Name: "default"}}}
	}
	if missing := len(d.PortDefinitions) - len(c.PortMappings); missing > 0 {
		c.PortMappings = append(c.PortMappings, make([]portMapping, missing)...)
	}
}
