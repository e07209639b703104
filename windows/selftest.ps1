<#
.SYNOPSIS
Runs the tests in test\windows on this machine, and writes a report that you can send to Mezzo's maintainers.

.DESCRIPTION
Run it as an administrator, in a checkout, on a machine for testing that has Go. The tests make services, and folders at the
top of the system drive, and change the count of boots in the registry for a moment. If the machine has the feature
Containers, they also run Windows containers, and with the feature Hyper-V, virtual machines. Tests that look into the
stand-in for those features, or make it fail, are reported as skipped.

They need a master on Linux. In a checkout of the same commit there, run as root:

    make programs
    bin/mezzo local test/windows/linux.hcl &
    bin/mezzo job scheduler --data data/windows/jobs &
    test/windows/tls-master /tmp/mezzo-tls &

Then copy the files for TLS to this machine, and forward the ports, in another window:

    scp -r root@LINUX-MACHINE:/tmp/mezzo-tls/windows1 .
    ssh -N -L 5050:127.0.0.1:5050 -L 5052:127.0.0.1:5052 -L 5055:127.0.0.1:5055 -L 5060:127.0.0.1:5060 -L 5062:127.0.0.1:5062 LINUX-MACHINE

.PARAMETER Tls
The folder with the files for TLS.

.PARAMETER Image
The image for containers. By default, it's Nano Server for this machine's build of Windows.

.PARAMETER Report
The file for the report. It has this machine's version of Windows, and the tests' output.

.PARAMETER Run
Runs only the tests whose names match this regular expression.
#>
#Requires -Version 5.1
#Requires -RunAsAdministrator
[CmdletBinding()]
param(
    [string]$Report = 'mezzo-selftest.txt',
    [string]$Tls = 'windows1',
    [string]$Image,
    [string]$Run = '.'
)

$Report = $ExecutionContext.SessionState.Path.GetUnresolvedProviderPathFromPSPath($Report)
$root = Split-Path $PSScriptRoot
$failed = @()

function Write-Report {
    process { "$_"; Add-Content $Report "$_" -Encoding UTF8 }
}

# Invoke-Step runs a program, and adds its output to the report.
function Invoke-Step($Title, $Program) {
    "==> $Title" | Write-Report
    & $Program @args 2>&1 | Write-Report
    if ($LASTEXITCODE -ne 0) { $script:failed += $Title }
}

if (-not (Get-Command go -ErrorAction SilentlyContinue)) { throw 'install Go first' }
Set-Content $Report "Mezzo's self-test, $([DateTime]::UtcNow.ToString('u'))" -Encoding UTF8 -ErrorAction Stop
$os = Get-CimInstance Win32_OperatingSystem
"$($os.Caption) $($os.Version), $([Environment]::ProcessorCount) processors, $([int]($os.TotalVisibleMemorySize / 1MB)) GiB" | Write-Report
"Host Compute Service: $((Get-Service vmcompute -ErrorAction SilentlyContinue).Status)" | Write-Report

$env:CGO_ENABLED = '0'
$env:MEZZO_BIN = Join-Path $root 'bin\windows'
$env:MEZZO_TEST_PLUGIN = Join-Path $root 'bin\testplugin.exe'
$env:MEZZO_TEST_MASTER = '127.0.0.1:5050'
$env:MEZZO_TEST_TLS = $ExecutionContext.SessionState.Path.GetUnresolvedProviderPathFromPSPath($Tls)
if (-not $Image) {
    $build = [int]$os.BuildNumber
    $release = if ($build -ge 26100) { 2025 } elseif ($build -ge 20348) { 2022 } else { 2019 }
    $Image = "mcr.microsoft.com/windows/nanoserver:ltsc$release"
}
$env:MEZZO_TEST_IMAGE = $Image
$env:MEZZO_TEST_ISOLATIONS = if (Get-Service vmms -ErrorAction SilentlyContinue) { 'process hyperv' } else { 'process' }
$programs = './host/cmd/mezzo', './host/cmd/mezzod', './host/cmd/mezzo-agent', './plugins/isolator-linux/mezzo-init', './host/cmd/mezzo-fetch',
    './frameworks/jobs/cmd/...', './examples/framework', './plugins/authorizer-opa', './plugins/isolator-windows', './plugins/isolator-hcs'

Push-Location $root
try {
    Invoke-Step 'Go' go version
    Invoke-Step 'build the programs' go build '-tags=grpcnotrace' '-o' bin/windows/ @programs
    Invoke-Step 'build the test plugin' go build '-o' $env:MEZZO_TEST_PLUGIN github.com/mezzo-cluster/mezzo/sdk/plugintest/testplugin
    if (-not $failed) {
        $mezzo = Join-Path $env:MEZZO_BIN 'mezzo.exe'
        Invoke-Step 'Mezzo' $mezzo version '-o' json
        Invoke-Step 'reach the master (see: Get-Help windows\selftest.ps1)' $mezzo wait '--master' $env:MEZZO_TEST_MASTER '--timeout' '10s'
    }
    if (-not $failed) {
        Invoke-Step 'tests' go test '-v' '-count=1' '-p=1' '-parallel=3' '-timeout=30m' "-run=$Run" ./test/windows ./test/windows/agent
        if (Get-Service vmcompute -ErrorAction SilentlyContinue) {
            # The containers run the test's own program, so their users must be able to read its folder.
            Invoke-Step 'build the tests of containers' go test '-c' '-o' bin/hcs/ ./test/windows/hcs
            Invoke-Step 'share them with containers' icacls bin\hcs /grant '*S-1-5-93-2-1:(OI)(CI)RX' '*S-1-5-93-2-2:(OI)(CI)RX'
            Invoke-Step "tests of containers ($Image; $env:MEZZO_TEST_ISOLATIONS)" (Join-Path $root 'bin\hcs\hcs.test.exe') `
                '-test.v' '-test.parallel=1' '-test.timeout=60m' "-test.run=$Run"
        } else {
            'Containers were not tested: run Install-WindowsFeature Containers.' | Write-Report
        }
    }
} finally {
    Pop-Location
}

if ($failed) { "FAILED: $($failed -join ', ')" | Write-Report } else { 'All tests passed.' | Write-Report }
"The report is in $Report."
exit $failed.Count
