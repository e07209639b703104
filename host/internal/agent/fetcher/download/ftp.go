package download

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/jlaffaye/ftp"
)

// openFTP starts a download with FTP, over TLS if the scheme is ftps. As for curl, a path starts from the folder after the login.
func (f *Fetcher) openFTP(ctx context.Context, u *url.URL) (io.ReadCloser, error) {
	port, secure := "21", u.Scheme == "ftps"
	if secure {
		port = "990"
	}
	server, err := ftp.Dial(net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port)), ftp.DialWithDialFunc(func(network, address string) (net.Conn, error) {
		limited, cancel := context.WithTimeout(ctx, f.config.StallTimeout)
		defer cancel()
		conn, err := f.config.Access.Dial(limited, network, address)
		if err != nil {
			return nil, err
		}
		conn = &impatient{conn, f.config.StallTimeout}
		if secure {
			conn = tls.Client(conn, &tls.Config{ServerName: u.Hostname(), MinVersion: tls.VersionTLS12})
		}
		return conn, nil
	}))
	if err != nil {
		return nil, err
	}
	password, _ := u.User.Password()
	err = server.Login(cmp.Or(u.User.Username(), "anonymous"), cmp.Or(password, "anonymous@"))
	if err == nil {
		var file *ftp.Response
		if file, err = server.Retr(strings.TrimPrefix(u.Path, "/")); err == nil {
			return &ftpFile{server: server, file: file}, nil
		}
	}
	_ = server.Quit()
	return nil, err
}

// impatient is a connection that fails if nothing comes for a while.
type impatient struct {
	net.Conn
	patience time.Duration
}

// Read implements io.Reader.
func (c *impatient) Read(p []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(c.patience)); err != nil {
		return 0, err
	}
	n, err := c.Conn.Read(p)
	if timeout := net.Error(nil); errors.As(err, &timeout) && timeout.Timeout() {
		err = fmt.Errorf("%w: nothing received for %v", errStalled, c.patience)
	}
	return n, err
}

// ftpFile is the content of a file. Only the server's last words say whether it's complete.
type ftpFile struct {
	server *ftp.ServerConn
	file   *ftp.Response
}

// Read implements io.Reader.
func (f *ftpFile) Read(p []byte) (int, error) {
	n, err := f.file.Read(p)
	if errors.Is(err, io.EOF) {
		if closed := f.file.Close(); closed != nil {
			err = fmt.Errorf("the download is incomplete: %w", closed)
		}
	}
	return n, err
}

// Close ends the download.
func (f *ftpFile) Close() error { return errors.Join(f.file.Close(), f.server.Quit()) }
