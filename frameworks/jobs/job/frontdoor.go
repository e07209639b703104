package job

import "cmp"

// FrontDoor makes a task a front door. The task must run HAProxy 2.6 or newer, as `haproxy -W -db -f haproxy.cfg`, in the folder
// /etc/front-door if it has an image, and otherwise in the folder front-door of its sandbox. The scheduler writes the files there.
type FrontDoor struct {
	// HTTPPort is the port of the machine for HTTP. By default, it's 80.
	HTTPPort int `json:"http_port,omitempty" hcl:"http_port,optional"`
	// HTTPSPort is the port of the machine for HTTPS. By default, it's 443.
	HTTPSPort int `json:"https_port,omitempty" hcl:"https_port,optional"`
	// ACME gets certificates for routes that name no secret.
	ACME *ACME `json:"acme,omitempty" hcl:"acme,block"`
}

func (s *Spec) normalizeFrontDoor(p *problems) {
	d := s.Task.FrontDoor
	if d == nil {
		return
	}
	p.require(s.Type != Batch && len(s.Task.Containers) == 0, "only services and system jobs can be front doors")
	s.Task.joinCluster(p, "a front door")
	d.HTTPPort, d.HTTPSPort = cmp.Or(d.HTTPPort, 80), cmp.Or(d.HTTPSPort, 443)
	p.between("front_door.http_port", d.HTTPPort, 1, 65535)
	p.between("front_door.https_port", d.HTTPSPort, 1, 65535)
	p.require(d.HTTPPort != d.HTTPSPort, "front_door needs different ports for HTTP and HTTPS")
	d.normalizeACME(p)
}
