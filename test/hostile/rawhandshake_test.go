//go:build linux

package hostile

import (
	"bytes"
	"net"
	"slices"
	"sync"
	"testing"
)

// Go's client can't send these handshakes. Each is one long list of tiny items, and a stranger sends it to both ports.
func TestHandshakesOfTinyItems(t *testing.T) {
	for _, c := range []struct {
		name      string
		times     int
		handshake func(certificate []byte) []byte
	}{
		{"certificates", 500, tinyCertificates},
		{"binders", 500, func([]byte) []byte { return manyBinders(35 << 10) }},
		{"fewer binders", 1200, func([]byte) []byte { return manyBinders(4 << 10) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			site, agents := masterWithTLS(t, "agent_listen")
			own, err := certificateOf(agents)
			if err != nil {
				t.Fatal(err)
			}
			before, handshake := site.Master.PeakMemory(), c.handshake(own)
			var floods sync.WaitGroup
			for _, address := range []string{site.Address, agents} {
				floods.Go(func() {
					stallHandshakes(t, address, c.times, func(conn net.Conn) {
						_, _ = conn.Write(handshake)
						_, _ = conn.Read(make([]byte, 1))
					})
				})
			}
			floods.Wait()
			taken := site.Master.PeakMemory() - before
			if t.Logf("they took %d MB", taken); taken > maxMemory {
				t.Fail()
			}
		})
	}
}

// tinyCertificates returns a hello for TLS 1.2, and a chain of first and hundreds of the shortest certificates that Go parses.
func tinyCertificates(first []byte) []byte {
	const sequence, integer, bits, identifier, utcTime, certificateMessage = 0x30, 2, 3, 6, 0x17, 11
	der := func(tag byte, parts ...[]byte) []byte { return append([]byte{tag}, withLength(1, parts...)...) }
	algorithm, when, empty := der(sequence, der(identifier, []byte{0})), der(utcTime, []byte("2001010000Z")), der(bits, []byte{0})
	signed := der(sequence, der(integer, []byte{1}), algorithm, der(sequence), der(sequence, when, when), der(sequence), der(sequence, algorithm, empty))
	tiny := withLength(3, der(sequence, signed, algorithm, empty))
	return append(rawHello(), handshakeRecords(certificateMessage, withLength(3, withLength(3, first), bytes.Repeat(tiny, (34<<10)/len(tiny))))...)
}

// manyBinders returns a hello for TLS 1.3 with about size bytes of binders for pre-shared keys.
func manyBinders(size int) []byte {
	const versions, keyShare, sharedKeys = 43, 51, 41
	return rawHello(
		tlsExtension(versions, withLength(1, []byte{3, 4})),
		tlsExtension(keyShare, withLength(2, x25519, withLength(2, bytes.Repeat([]byte{9}, 32)))),
		tlsExtension(sharedKeys, withLength(2, withLength(2, []byte{1}), make([]byte, 4)), withLength(2, bytes.Repeat([]byte{1, 0}, size/2))),
	)
}

var x25519 = []byte{0, 29}

// rawHello returns a ClientHello with the given extensions, besides those that every hello needs.
func rawHello(more ...[]byte) []byte {
	const clientHello, groups, pointFormats, signatures = 1, 10, 11, 13
	version, random, suites := []byte{3, 3}, make([]byte, 32), []byte{0x13, 1, 0xc0, 0x2b}
	return handshakeRecords(clientHello, slices.Concat(version, random, withLength(1), withLength(2, suites), withLength(1, []byte{0}), withLength(2,
		tlsExtension(groups, withLength(2, x25519)), tlsExtension(pointFormats, withLength(1, []byte{0})),
		tlsExtension(signatures, withLength(2, []byte{4, 3, 8, 7})), slices.Concat(more...),
	)))
}

func tlsExtension(id byte, parts ...[]byte) []byte {
	return append([]byte{0, id}, withLength(2, parts...)...)
}

// handshakeRecords returns a handshake message, split into records.
func handshakeRecords(kind byte, body []byte) (records []byte) {
	for piece := range slices.Chunk(append([]byte{kind}, withLength(3, body)...), 16<<10) {
		records = slices.Concat(records, []byte{22, 3, 3}, withLength(2, piece))
	}
	return records
}

// withLength joins parts, after their length in that many bytes.
func withLength(size int, parts ...[]byte) []byte {
	b := slices.Concat(parts...)
	return append([]byte{byte(len(b) >> 16), byte(len(b) >> 8), byte(len(b))}[3-size:], b...)
}
