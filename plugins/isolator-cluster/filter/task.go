//go:build linux

package filter

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
)

// taskMatch is a way for rules to recognize the packets of host-network tasks. Which ways work depends on the kernel.
type taskMatch int

const (
	// bySocket uses nftables' socket expression.
	bySocket taskMatch = iota
	// byExtension uses iptables' cgroup extension. WSL2 has only this one.
	byExtension
	// byClass needs the net_cls controller of cgroup v1.
	byClass
	// byOrigin treats all of the machine's processes as tasks. It's too strict, but it keeps teams apart on any kernel.
	byOrigin
)

// isTask matches the packets of tasks on the machine's own network.
func (l layout) isTask() clause {
	switch l.taskMatch {
	case bySocket:
		return inCgroup(l.tasks)
	case byExtension:
		const size, pathOffset = 528, 4 // of the kernel's struct xt_cgroup_info_v2
		info := make(xt.Unknown, size)
		info[0] = 1 // has_path
		copy(info[pathOffset:], l.tasks.path)
		return clause{&expr.Match{Name: "cgroup", Rev: 2, Info: &info}}
	case byClass:
		return trafficClass.compare(expr.CmpOpNeq, number(0))
	case byOrigin:
	}
	return nil
}

// replaceTable writes a snapshot's table with the best taskMatch that the kernel accepts, and records the choice in s.layout.
func (f *Filter) replaceTable(s *snapshot) (err error) {
	matches := []taskMatch{bySocket, byExtension, byOrigin}
	if s.layout.tasks == (cgroup{}) {
		matches = []taskMatch{byClass, byOrigin}
	}
	for _, s.layout.taskMatch = range matches {
		chains := s.layout.chains()
		if f.config.editChains != nil {
			f.config.editChains(chains)
		}
		if err = f.table.replace(chains, s.layout.chainsIPv6(), s.leases.contents, s.containers); !isUnsupported(err) {
			break
		}
	}
	return err
}

func isUnsupported(err error) bool {
	return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EOPNOTSUPP)
}

// Limitation returns an error if a missing kernel feature makes the rules stricter than they should be.
func (f *Filter) Limitation() error {
	f.writing.Lock()
	defer f.writing.Unlock()
	if f.written == nil || f.written.layout.taskMatch != byOrigin {
		return nil
	}
	return errors.New("the firewall can't tell tasks from the machine's other programs, so all of them are refused at containers' " +
		"forwarded ports, unless a port is exposed to all teams: use `mezzo job proxy`, " +
		"or a kernel with cgroups of version 2 and the module nft_socket or xt_cgroup")
}

// CheckKernel returns an error if the kernel lacks a feature that the rules require. It tries the rules in a new
// network namespace, and returns nil if it can't create the namespace.
func CheckKernel() error {
	return kernel.OnOwnThread(func() error {
		if unix.Unshare(unix.CLONE_NEWNET) != nil {
			return nil //nolint:nilerr // the kernel can't be checked without a namespace; the plugin reports that failure elsewhere
		}
		t := newTable("probe")
		defer t.close()
		l := layout{veths: VethPrefix, addresses: netip.MustParsePrefix("10.64.0.0/12"), taskMatch: byOrigin}
		if err := t.replace(l.chains(), l.chainsIPv6()); isUnsupported(err) {
			return fmt.Errorf("the kernel lacks one of the modules nft_ct, nft_nat, nft_masq, nft_fib_ipv4 and nft_reject_ipv4: %w", err)
		}
		return nil
	})
}
