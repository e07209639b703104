package driver

import "strings"

// variablesForFlags rewrites the leader package's errors to suggest environment variables, because frameworks don't have the CLI's flags.
var variablesForFlags = strings.NewReplacer(
	"pass --ca-file FILE with", "set MEZZO_CA_FILE to a file with",
	"remove --ca-file (or MEZZO_CA_FILE)", "remove MEZZO_CA_FILE",
	"pass --master HOST:PORT", "set the framework's master to HOST:PORT",
	"check --principal and --secret-file", "check the framework's principal and secret, or MEZZO_PRINCIPAL and MEZZO_SECRET_FILE",
	"pass --principal NAME and --secret-file FILE, a valid --token-file, or --cert-file",
	"set MEZZO_PRINCIPAL and MEZZO_SECRET_FILE, MEZZO_TOKEN_FILE, or MEZZO_CERT_FILE",
	"pass either --principal or --token-file, not both (is MEZZO_PRINCIPAL or MEZZO_TOKEN_FILE set?)",
	"set either MEZZO_PRINCIPAL or MEZZO_TOKEN_FILE, not both",
	"--ca-file", "MEZZO_CA_FILE",
	"--secret-file", "MEZZO_SECRET_FILE",
	"--token-file", "MEZZO_TOKEN_FILE",
	"--cert-file", "MEZZO_CERT_FILE",
	"--key-file", "MEZZO_KEY_FILE",
)

// describe returns an error's text, with hints that a framework's user can follow.
func describe(err error) string {
	if err == nil {
		return ""
	}
	return variablesForFlags.Replace(err.Error())
}
