package config

import (
	"fmt"
	"maps"
	"net/netip"
	"runtime"
	"slices"
	"strings"

	"github.com/zclconf/go-cty/cty"
)

// defaultCertsDir returns the default certs_dir. It isn't Docker's folder, because the client certificates there would give
// every task access to Docker's registries. Windows has no default, because any user can create folders in ProgramData.
func defaultCertsDir() string {
	if runtime.GOOS == "windows" {
		return ""
	}
	return "/etc/mezzo/certs.d"
}

func (i *Images) checkInsecure() error {
	for _, entry := range i.InsecureRegistries {
		if _, err := netip.ParsePrefix(entry); err == nil {
			continue
		}
		if strings.Contains(entry, "/") {
			return fmt.Errorf("%q is neither a registry's host, such as \"registry.example.com:5000\", nor a range, such as \"10.1.0.0/16\"", entry)
		}
		if err := checkHosts(entry); err != nil {
			return err
		}
	}
	return nil
}

func redirects(name string, to *map[string][]string) field {
	return field{name: name, to: to, kind: "map of lists of strings", set: func(v cty.Value) error {
		if !v.Type().IsObjectType() && !v.Type().IsMapType() {
			return fmt.Errorf(`must be a map such as { "registry.example.com" = ["10.1.2.3:9000"] }, not %s`, v.Type().FriendlyName())
		}
		*to = map[string][]string{}
		lists := v.AsValueMap()
		for _, registry := range slices.Sorted(maps.Keys(lists)) {
			if err := checkHosts(registry); err != nil {
				return err
			}
			targets, err := redirectTargets(lists[registry])
			if err != nil {
				return fmt.Errorf("for %s: %w", registry, err)
			}
			(*to)[registry] = targets
		}
		return nil
	}}
}

// redirectTargets parses a list of addresses and ranges, and returns them in canonical form.
func redirectTargets(v cty.Value) ([]string, error) {
	var targets []string
	if v.IsNull() {
		return nil, nil
	}
	if err := texts("", &targets).set(v); err != nil {
		return nil, err
	}
	for n, target := range targets {
		if a, err := netip.ParseAddr(target); err == nil {
			targets[n] = a.String()
		} else if a, err := netip.ParseAddrPort(target); err == nil {
			targets[n] = a.String()
		} else if _, err := netip.ParsePrefix(target); err != nil {
			return nil, fmt.Errorf(`%q is not an IP address or range, such as "10.1.2.3:9000" or "10.1.0.0/16"; host names need no entry`, target)
		}
	}
	return targets, nil
}
