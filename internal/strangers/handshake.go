package strangers

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
)

// Handshakes returns the budget for a port where each connection begins with mutual TLS. A megabyte is enough for about 30 handshakes in
// progress. A list of short items, such as protocols or host names, uses about ten times its length in memory once it's parsed.
// A server that asks for certificates also needs SmallChain.
func Handshakes(total int) Budget {
	return Budget{Each: 8 << 10, PerByte: 2, Total: total, Begun: 6 << 10, Parsed: 10, Reserved: 22 << 10, TLS: true, Longest: 40 << 10, Paced: true}
}

// WeighHandshake returns how many ordinary bytes the first n bytes of a TLS handshake count as. A long handshake may be one list of tiny
// items, such as the binders of pre-shared keys, which take about twenty times their length.
func WeighHandshake(n int) int {
	const usual = 4 << 10
	return n + 2*max(0, n-usual)
}

// FastCurves is for tls.Config.CurvePreferences, on ports that only our own programs use. Otherwise, a stranger could choose P-384 or P-521,
// and keep a server busy with a few hundred handshakes a second.
func FastCurves() []tls.CurveID {
	return []tls.CurveID{tls.X25519MLKEM768, tls.SecP256r1MLKEM768, tls.X25519, tls.CurveP256}
}

// CommonCurves is like FastCurves, for ports that any client can use. It adds P-384, which some sites require, but not P-521.
func CommonCurves() []tls.CurveID {
	return append(FastCurves(), tls.SecP384r1MLKEM1024, tls.CurveP384)
}

// SmallChain is for tls.Config.VerifyPeerCertificate. It refuses certificates that would take megabytes for as long as the connection
// lasts: a URI of two bytes takes almost 200 in memory, and a certificate of 65 bytes takes 1,500. VerifyConnection is too late for that,
// because TLS 1.2 first waits for the client's next message.
func SmallChain(shown [][]byte, _ [][]*x509.Certificate) error {
	const longest, most = 8, 32
	if len(shown) > longest {
		return fmt.Errorf("the client has shown %d certificates, and the limit is %d", len(shown), longest)
	}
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
