// Package winenv lists the standard environment variables of Windows, which most programs need in order to start. It
// imports only the standard library.
package winenv

import (
	"os"
	"strings"
)

// Names returns the variables' names.
func Names() []string {
	return strings.Fields(`SystemRoot SystemDrive windir ComSpec Path PATHEXT PSModulePath OS COMPUTERNAME TEMP TMP
		NUMBER_OF_PROCESSORS PROCESSOR_ARCHITECTURE ProgramData ProgramFiles ProgramFiles(x86) ProgramW6432 CommonProgramFiles
		ALLUSERSPROFILE PUBLIC USERNAME USERDOMAIN USERPROFILE APPDATA LOCALAPPDATA`)
}

// System returns those variables from Names that are set in this process, as name=value.
func System() (all []string) {
	for _, name := range Names() {
		if value, ok := os.LookupEnv(name); ok {
			all = append(all, name+"="+value)
		}
	}
	return all
}
