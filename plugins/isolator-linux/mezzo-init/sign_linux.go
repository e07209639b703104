package main

import (
	"errors"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
)

// keyVariable is the environment variable that asks for signed connections. mezzo-init removes it, which tells the command that signing
// is on.
const keyVariable = "MEZZO_TCP_KEY="

// signer protects the ports of programs that have no passwords, such as MPI. The kernel pauses the command at each listen and connect,
// and the signer gives the socket a key (RFC 2385). From then on, the kernel drops packets that aren't signed with it.
type signer struct {
	key         string
	first, last uint64 // the ports that the kernel chooses from; connections to others aren't signed, so they reach ordinary servers
	proc        root
	calls       uintptr // the filter's descriptor
}

// signConnections starts a signer if the plan has a key, and reports whether it did. It covers the processes that this thread starts.
func signConnections(plan *initproto.Plan) (bool, error) {
	at := slices.IndexFunc(plan.Env, func(v string) bool { return strings.HasPrefix(v, keyVariable) })
	if at < 0 || plan.Outside() {
		return false, nil
	}
	s := &signer{key: plan.Env[at][len(keyVariable):]}
	if len(s.key) < 16 || len(s.key) > unix.TCP_MD5SIG_MAXKEYLEN {
		return false, errors.New("MEZZO_TCP_KEY must have 16 to 80 bytes")
	}
	if err := s.open(); err != nil {
		return false, errors.New("sign connections with MEZZO_TCP_KEY: " + err.Error())
	}
	plan.Env = slices.Delete(plan.Env, at, at+1)
	go s.serve()
	return true, nil
}

// open must be called before the command starts, which could replace /proc.
func (s *signer) open() (err error) {
	if s.proc, err = openRoot("/proc"); err != nil {
		return err
	}
	if s.first, s.last = s.number("sys/net/ipv4/ip_local_port_range", ""), s.number("sys/net/ipv4/ip_local_port_range", "\t"); s.last == 0 {
		return errors.New("read net.ipv4.ip_local_port_range")
	}
	const number, architecture, has64Bits = 0, 4, 1 << 31 // in the kernel's struct seccomp_data
	const load, jump, answer = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_K, unix.BPF_RET | unix.BPF_K
	program := []unix.SockFilter{
		{Code: load, K: architecture},
		{Code: jump | unix.BPF_JSET, K: has64Bits, Jf: 4},
		{Code: load, K: number},
		{Code: jump | unix.BPF_JEQ, K: unix.SYS_LISTEN, Jt: 1},
		{Code: jump | unix.BPF_JEQ, K: unix.SYS_CONNECT, Jf: 1},
		{Code: answer, K: unix.SECCOMP_RET_USER_NOTIF},
		{Code: answer, K: unix.SECCOMP_RET_ALLOW},
	}
	if unix.Geteuid() != 0 { // only root can have a filter without it
		if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
			return err
		}
	}
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW
	filter := unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]} //nolint:gosec // it's short
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&filter)))
	if s.calls = fd; errno != 0 {
		return errno
	}
	return nil
}

// number returns the number that follows a label in a file of /proc, or 0.
func (s *signer) number(path, label string) uint64 {
	fd, err := unix.Openat(int(s.proc), path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0
	}
	defer closeAll(fd)
	var text [512]byte
	size, _ := unix.Read(fd, text[:])
	_, rest, _ := strings.Cut(string(text[:max(size, 0)]), label)
	n, _ := strconv.ParseUint(rest[:max(strings.IndexAny(rest, "\t\n"), 0)], 10, 31)
	return n
}

// call is the kernel's struct seccomp_notif.
type call struct {
	id        uint64
	thread, _ uint32
	number, _ uint32
	_         uint64
	arguments [6]uint64
}

// verdict is the kernel's struct seccomp_notif_resp.
type verdict struct {
	id, _ uint64
	errno int32
	flags uint32
}

func (s *signer) ask(request uintptr, argument unsafe.Pointer) unix.Errno {
	for {
		if _, _, err := unix.Syscall(unix.SYS_IOCTL, s.calls, request, uintptr(argument)); err != unix.EINTR {
			return err
		}
	}
}

// serve lets each call go on once its socket has the key. Otherwise, the call fails.
func (s *signer) serve() {
	defer closeAll(int(s.calls)) //nolint:gosec // a descriptor
	const collectEvery = 1024    // automatic garbage collection is off
	chargeContainer()
	for n := 1; ; n++ {
		if n%collectEvery == 0 {
			runtime.GC()
		}
		var c call
		if err := s.ask(unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&c)); err == unix.ENOENT { // the caller has got a signal
			continue
		} else if err != 0 {
			complain("sign connections: " + err.Error())
			return
		}
		v := verdict{id: c.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
		if err := s.sign(&c); err != nil {
			errno := unix.EPERM
			_ = errors.As(err, &errno)
			v.errno, v.flags = -int32(errno), 0 //nolint:gosec // it's small
		}
		_ = s.ask(unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&v)) // as above
	}
}

func (s *signer) sign(c *call) error {
	if c.number == unix.SYS_CONNECT {
		var address [4]byte // the family and the port
		local := []unix.Iovec{{Base: &address[0], Len: 4}}
		if _, err := unix.ProcessVMReadv(int(c.thread), local, []unix.RemoteIovec{{Base: uintptr(c.arguments[1]), Len: 4}}, 0); err != nil {
			return err
		}
		if port := uint64(address[2])<<8 | uint64(address[3]); port < s.first || port > s.last {
			return nil
		}
	}
	process, err := unix.PidfdOpen(int(s.number(strconv.Itoa(int(c.thread))+"/status", "\nTgid:\t")), 0) //nolint:gosec // 31 bits
	if err != nil {
		return err
	}
	defer closeAll(process)
	if err := s.ask(unix.SECCOMP_IOCTL_NOTIF_ID_VALID, unsafe.Pointer(&c.id)); err != 0 { // another process may have the ID by now
		return err
	}
	socket, err := unix.PidfdGetfd(process, int(int32(c.arguments[0])), 0) //nolint:gosec // the kernel ignores the upper half
	if err != nil {
		return err
	}
	defer closeAll(socket)
	return giveKey(socket, s.key)
}

// giveKey sets the key of a TCP socket for all peers. It leaves other sockets alone.
func giveKey(socket int, key string) error {
	family, _ := unix.GetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_DOMAIN)
	kind, _ := unix.GetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_TYPE)
	if kind != unix.SOCK_STREAM || family != unix.AF_INET && family != unix.AF_INET6 {
		return nil
	}
	option := unix.TCPMD5Sig{Flags: unix.TCP_MD5SIG_FLAG_PREFIX, Keylen: uint16(len(key))} //nolint:gosec // at most 80
	option.Addr.Family = uint16(family)                                                    //nolint:gosec // one of two
	copy(option.Key[:], key)
	if err := unix.SetsockoptTCPMD5Sig(socket, unix.IPPROTO_TCP, unix.TCP_MD5SIG_EXT, &option); err != nil || family == unix.AF_INET {
		return err
	}
	peer := (*unix.RawSockaddrInet6)(unsafe.Pointer(&option.Addr))
	peer.Addr[10], peer.Addr[11] = 0xff, 0xff // peers with IPv4 need a key of their own
	return unix.SetsockoptTCPMD5Sig(socket, unix.IPPROTO_TCP, unix.TCP_MD5SIG_EXT, &option)
}
