//go:build linux

package docker

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/pemfile"
)

// folders are where drivers can be found: by their sockets, or by files with their addresses.
type folders struct {
	sockets string
	specs   []string
}

// standardFolders are Docker's.
var standardFolders = folders{sockets: "/run/docker/plugins", specs: []string{"/etc/docker/plugins", "/usr/lib/docker/plugins"}}

// driver is a connection to a volume driver.
type driver struct {
	name   string
	url    string
	client *http.Client
}

func (d *driver) close() { d.client.CloseIdleConnections() }

var errNoDriver = errors.New("there is no such volume driver on this machine")

// find looks for a driver by its name, in Docker's order.
func (f folders) find(name string) (*driver, error) {
	for _, path := range []string{filepath.Join(f.sockets, name+".sock"), filepath.Join(f.sockets, name, name+".sock")} {
		if info, err := os.Stat(path); err == nil && info.Mode()&os.ModeSocket != 0 {
			return connect(name, "unix://"+path, nil)
		}
	}
	for _, folder := range f.specs {
		for _, file := range []string{name + ".spec", name + ".json", filepath.Join(name, name+".spec"), filepath.Join(name, name+".json")} {
			path := filepath.Join(folder, file)
			text, err := os.ReadFile(path)
			if errors.Is(err, os.ErrNotExist) {
				continue
			}
			var d *driver
			if err == nil {
				d, err = fromFile(name, path, text)
			}
			if err != nil {
				return nil, sdk.Errorf(sdk.FailedPrecondition, "read the address of volume driver %q: %s: %w", name, path, err)
			}
			return d, nil
		}
	}
	return nil, sdk.Errorf(sdk.FailedPrecondition, "%w: %s/%s.sock doesn't exist, and %s have no %s.spec or %s.json",
		errNoDriver, f.sockets, name, strings.Join(f.specs, " and "), name, name)
}

// spec is the content of a .json file.
type spec struct {
	Addr      string
	TLSConfig *struct {
		InsecureSkipVerify        bool
		CAFile, CertFile, KeyFile string
	}
}

// fromFile reads a .spec file, which has just an address, or a .json file, which can also have certificates.
func fromFile(name, path string, text []byte) (*driver, error) {
	if filepath.Ext(path) == ".spec" {
		return connect(name, strings.TrimSpace(string(text)), nil)
	}
	var s spec
	if err := json.Unmarshal(text, &s); err != nil {
		return nil, err
	}
	if s.TLSConfig == nil {
		return connect(name, s.Addr, nil)
	}
	config, err := pemfile.Trust(s.TLSConfig.CAFile)
	if err != nil {
		return nil, err
	}
	config.InsecureSkipVerify = s.TLSConfig.InsecureSkipVerify
	if s.TLSConfig.CertFile != "" {
		pair, err := pemfile.KeyPair(s.TLSConfig.CertFile, s.TLSConfig.KeyFile)
		if err != nil {
			return nil, err
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return connect(name, s.Addr, config)
}

// connect returns a driver with an address such as unix:///run/d.sock, tcp://127.0.0.1:80 or https://storage.example.com.
func connect(name, address string, config *tls.Config) (*driver, error) {
	u, err := url.Parse(address)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{TLSClientConfig: config}
	d := &driver{name: name, client: &http.Client{Transport: transport}}
	switch u.Scheme {
	case "unix":
		transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", u.Path)
		}
		d.url = "http://driver"
	case "tcp", "http", "https":
		u.Scheme = strings.Replace(u.Scheme, "tcp", "http", 1)
		if config != nil {
			u.Scheme = "https"
		}
		d.url = strings.TrimSuffix(u.String(), "/")
	default:
		return nil, fmt.Errorf("address %.100q doesn't begin with unix://, tcp://, http:// or https://", address)
	}
	return d, nil
}
