package strangers

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
)

// Handshakes returns the budget for a port where each connection begins with mutual TLS. A megabyte is enough for about 30 handshakes in
// progress. A list of short items, such as protocols or host names, uses about ten times its length in memory once it's parsed.
// A server that asks for certificates also needs FewURIs.
func Handshakes(total int) Budget {
	return Budget{Each: 8 << 10, PerByte: 2, Total: total, Begun: 6 << 10, Parsed: 10, Reserved: 22 << 10, TLS: true, Longest: 40 << 10, Paced: true}
}

// FastCurves is for tls.Config.CurvePreferences, on ports that only our own programs use. Otherwise, a stranger could choose P-384 or P-521,
// and keep a server busy with a few hundred handshakes a second.
func FastCurves() []tls.CurveID {
	return []tls.CurveID{tls.X25519MLKEM768, tls.SecP256r1MLKEM768, tls.X25519, tls.CurveP256}
}

// FewURIs is for tls.Config.VerifyPeerCertificate. It refuses certificates that would take megabytes for as long as the connection
// lasts: a URI of two bytes takes almost 200 in memory. VerifyConnection is too late for that, because TLS 1.2 first waits for
// the client's next message.
func FewURIs(shown [][]byte, _ [][]*x509.Certificate) error {
	const most = 32
	uris := 0
	for _, der := range shown {
		cert, err := x509.ParseCertificate(der)
		if err != nil {
			return err
		}
		if uris += len(cert.URIs); uris > most {
			return fmt.Errorf("the certificates have more than %d URIs", most)
		}
	}
	return nil
}
