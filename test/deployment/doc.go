// Package deployment tests the packages, the Ansible role and the cloud-init files on Debian machines. The tests take
// several minutes and need the build tag "deployment": run them with scripts/deployments.
package deployment
