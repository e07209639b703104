package main

import (
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/localca"
)

func newTLS(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{Use: "tls", Short: "Make certificates for a cluster", GroupID: "check"}
	cmd.AddCommand(newTLSInit(o), newTLSToken(o))
	return cmd
}

func newTLSInit(o *cli.Options) *cobra.Command {
	dir, hosts := "", []string{}
	cmd := &cobra.Command{
		Use: "init", Short: "Create a CA and a certificate for each machine", Args: cli.Args(cobra.NoArgs),
		Long: `Creates a certificate authority (CA) and a certificate for each machine of a cluster, signed by it. Masters and agents
accept each other's certificates if the same CA signed them.

Pass --host once for each machine, with all names and IP addresses that others use to reach it. The
machine's folder is named after the first one. Without --host there is one certificate, for this
machine and its loopback addresses.

To add machines later, run the command again with the same --dir. It uses the CA it finds there and never overwrites a
file. Certificates are valid for one year; to renew one, remove its folder and run the command again.`,
		Example: `  mezzo tls init --host master1,10.0.0.1 --host agent1,10.0.0.7
  mezzo tls init --host agent2,10.0.0.8`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			machines, err := machines(hosts)
			if err != nil {
				return err
			}
			w, err := localca.Init(dir, machines, time.Now())
			if err != nil {
				return fmt.Errorf("create certificates: %w", err)
			}
			if o.Output == "json" {
				return o.Print(cmd.OutOrStdout(), cli.Rows{Value: w})
			}
			return printCertificates(cmd.OutOrStdout(), w)
		},
	}
	cmd.Flags().StringVar(&dir, "dir", "tls", "`FOLDER` for the CA and the machines' folders")
	cmd.Flags().StringArrayVar(&hosts, "host", nil, "a machine's names and IP addresses, `NAME,ADDRESS,...` (repeat for each machine)")
	return cmd
}

// machines parses the --host flags. Without any, it returns this machine, with its loopback addresses, which
// daemons and commands use by default.
func machines(hosts []string) ([]certificate.Machine, error) {
	var all []certificate.Machine
	for _, h := range hosts {
		all = append(all, strings.Split(h, ","))
	}
	if len(all) > 0 {
		return all, nil
	}
	name, err := os.Hostname()
	if err != nil {
		return nil, fmt.Errorf("find this machine's name: %w; pass --host", err)
	}
	addresses, err := net.InterfaceAddrs()
	if err != nil {
		return nil, fmt.Errorf("find this machine's addresses: %w; pass --host", err)
	}
	self := certificate.Machine{name}
	for _, a := range addresses {
		if ip, ok := a.(*net.IPNet); ok && ip.IP.IsGlobalUnicast() {
			self = append(self, ip.IP.String())
		}
	}
	return []certificate.Machine{append(self, "localhost", "127.0.0.1", "::1")}, nil
}

// printCertificates prints where the certificates are and what to do with them.
func printCertificates(w io.Writer, c *localca.Written) error {
	var b strings.Builder
	if c.NewCA {
		fmt.Fprintf(&b, "Created a CA in %s. Keep %s secret: whoever has it can join the cluster.\n", c.Dir, localca.CAKeyFile)
	} else {
		fmt.Fprintf(&b, "Used the CA in %s.\n", c.Dir)
	}
	fmt.Fprintf(&b, "Created certificates that expire on %s:\n\n", c.Expires.Format(time.DateOnly))
	for _, m := range c.Machines {
		fmt.Fprintf(&b, "  %s/%s/  for %s\n", c.Dir, m[0], strings.Join(m, ", "))
	}
	fmt.Fprintf(&b, `
Copy the files of each folder to /etc/mezzo/tls on that machine. Then add this to its master and agent blocks:

  tls {
    cert_file = "/etc/mezzo/tls/%s"
    key_file  = "/etc/mezzo/tls/%s"
    ca_file   = "/etc/mezzo/tls/%s"
  }
`, localca.CertFile, localca.KeyFile, localca.CAFile)
	_, err := io.WriteString(w, b.String())
	return err
}
