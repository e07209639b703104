package plugintest

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	isolatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/isolator/v1"
)

// reloads is a shell command that starts a child shell. On SIGHUP, the child prints the new and the old contents of the
// file "conf". The parent shell has no handler, so it would die if the launcher signaled it too.
const reloads = `sh -c 'exec 3<conf; trap "cat conf; stat -c %a conf; cat <&3; touch conf 2>/dev/null || echo read-only" HUP; ` +
	`cat conf || { echo missing; exit; }; while :; do sleep 0.02; done'; echo ended`

func checkReplaceFiles(p *ablePlugin) {
	if p.needsRoot(); !p.can(isolator.CanKeepSecrets) || !p.can(isolator.CanMountVolumes) {
		p.bench.skip("without the abilities secrets and volumes, containers have no files to replace")
	}
	c := p.inImage(p.plan(reloads))
	file := &isolatorv1.Mount{Type: isolator.SecretMount, Destination: c.request.GetConfinement().GetSandboxAt() + "/conf", Options: []string{"ro"}}
	c.request.Volumes = []*isolatorv1.TaskMount{{Mount: file, Content: []byte("first\n"), Mode: 0o440}}
	p.prints(p.run(c), "first\n")
	p.restart()
	secret := rand.Text()
	replace := func(path, signal string, as *isolatorv1.Identity) (unhandled string, err error) {
		ctx, cancel := p.bench.call()
		defer cancel()
		response, err := isolatorv1.NewDiscoveryServiceClient(p.conn).ReplaceFiles(ctx, &isolatorv1.ReplaceFilesRequest{
			OperationId: rand.Text(), Container: c.Container, Signals: []string{signal}, Identity: as,
			Files: []*isolatorv1.File{{Path: path, Content: []byte(secret + "\n")}},
		})
		return response.GetUnhandled(), err
	}
	for path, as := range map[string]*isolatorv1.Identity{"/sub/file": nil, "missing": nil, "conf": {Uid: 65534, Gid: 65534}} {
		if _, err := replace(path, "SIGHUP", as); status.Code(err) != codes.FailedPrecondition {
			p.bench.errorf("ReplaceFiles for %s with the identity %v returns %v, want FAILED_PRECONDITION", path, as, err)
		}
	}
	if unhandled, err := replace("conf", "SIGUSR2", nil); unhandled != "SIGUSR2" {
		p.bench.errorf("ReplaceFiles returns %q (%v) for a signal that no process handles, want its name", unhandled, err)
	}
	p.keeps(c, secret)
	if unhandled, err := replace(file.GetDestination(), "SIGHUP", nil); unhandled != "" || err != nil {
		p.bench.fatalf("ReplaceFiles returns %q (%v), want neither a signal nor an error", unhandled, err)
	}
	p.prints(c, "first\n"+secret+"\n440\nfirst\nread-only\n")
}

func checkResolver(p *ablePlugin) {
	p.needsRoot()
	if _, err := exec.LookPath("getent"); err != nil {
		p.bench.skip("this check needs getent")
	}
	// Only run getent inside the image. Outside, it would query the machine's DNS servers.
	const look = `[ -e /sub/file ] && found=$(getent hosts web.team.mezzo.) && echo ${found%% *} || echo none; `
	c, key := p.inImage(p.plan(look+untilTouched("again")+look+"env")), rand.Text()
	usual := filepath.Join(p.folderWith(""), "resolv.conf") // names a loopback server, so no query leaves the machine
	p.must("write a resolv.conf", os.WriteFile(usual, []byte("nameserver 127.0.0.253\n"), 0o600))
	c.request.Plan.Mounts = append(c.request.Plan.Mounts, &isolatorv1.Mount{Type: "bind", Source: usual, Destination: "/etc/resolv.conf", Options: []string{"ro"}})
	c.request.Resolver = &isolatorv1.Resolver{
		Domain: "team.mezzo", Key: key, Servers: []string{p.serveNames(key, "WRONG", net.IP{192, 0, 2, 66}), p.serveNames(key, key, net.IP{192, 0, 2, 7})},
	}
	p.prints(p.run(c), "192.0.2.7\n")
	p.restart()
	p.touch(c, "again")
	p.ends(c, p.begin(c), 0, 0)
	if output := []byte(c.output("stdout")); !bytes.HasPrefix(output, []byte("192.0.2.7\n192.0.2.7\n")) || bytes.Contains(output, []byte(key)) {
		p.bench.errorf("after a restart, the container's stdout has %q, want the address again, and variables without the key", output)
	}
}

// serveNames starts a DNS server that acts like the job scheduler's, and returns the server's address. The server answers
// queries that are signed with queryKey, and signs its answers with answerKey. It resolves every name to the given IPv4 address.
func (p *ablePlugin) serveNames(queryKey, answerKey string, address net.IP) string {
	conn, err := new(net.ListenConfig).ListenPacket(p.bench.ctx, "udp", "127.0.0.1:0")
	p.must("start a DNS server", err)
	p.bench.onEnd(func() { _ = conn.Close() })
	go func() {
		for query := make([]byte, 4096); ; {
			n, from, err := conn.ReadFrom(query)
			if err != nil {
				return
			}
			if answer := signedAnswer(query[:n], queryKey, answerKey, address); answer != nil {
				_, _ = conn.WriteTo(answer, from) // if this fails, the resolver retries
			}
		}
	}()
	return conn.LocalAddr().String()
}

// Parts of a TSIG record (RFC 8945) for the key team.mezzo.
const (
	tsigName      = "\x04team\x05mezzo\x00"
	tsigClassTTL  = "\x00\xff\x00\x00\x00\x00"
	tsigAlgorithm = "\x0bhmac-sha256\x00"
	tsigHead      = tsigName + "\x00\xfa" + tsigClassTTL + "\x00\x3d" + tsigAlgorithm
	tsigNoError   = "\x00\x00\x00\x00"
)

// signedAnswer returns the signed answer to a query, or nil if the query's signature is wrong.
func signedAnswer(query []byte, queryKey, answerKey string, address net.IP) []byte {
	const header, typeA = 12, 1
	const tail = 8 + 2 + sha256.Size + 2 + len(tsigNoError) // the time, the MAC with its size, and the query's ID
	unsigned, signature, found := bytes.Cut(query, []byte(tsigHead))
	if !found || len(signature) != tail || len(unsigned) < header {
		return nil
	}
	signed, queryMAC := signature[:8], signature[8:10+sha256.Size]
	mac := func(key string, parts ...[]byte) []byte {
		hash := hmac.New(sha256.New, []byte(key))
		hash.Write(slices.Concat(slices.Concat(parts...), []byte(tsigName+tsigClassTTL+tsigAlgorithm), signed, []byte(tsigNoError)))
		return hash.Sum([]byte{0, sha256.Size})
	}
	unsigned[header-1]-- // the count of additional records
	end := header + bytes.IndexByte(unsigned[header:], 0) + 5
	if !hmac.Equal(queryMAC, mac(queryKey, unsigned)) || end > len(unsigned) {
		return nil
	}
	answer := slices.Concat(query[:2], []byte{0x85, 0, 0, 1, 0, 0, 0, 0, 0, 0}, query[header:end])
	if binary.BigEndian.Uint16(query[end-4:]) == typeA {
		answer = slices.Concat(answer, []byte{0xc0, header, 0, typeA, 0, 1, 0, 0, 0, 0, 0, 4}, address)
		answer[7] = 1
	}
	answer = slices.Concat(answer, []byte(tsigHead), signed, mac(answerKey, queryMAC, answer), query[:2], []byte(tsigNoError))
	answer[header-1] = 1
	return answer
}
