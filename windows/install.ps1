<#
.SYNOPSIS
Installs, upgrades or removes the Mezzo agent, as the service mezzo-agent.

.DESCRIPTION
Run it as an administrator, from the folder of the unpacked zip file.

The first installation starts nothing: edit agent.hcl in the data folder first. An upgrade keeps the configuration and
restarts the service if it was running. Tasks keep running.

.PARAMETER Programs
The folder for the programs.

.PARAMETER Data
The folder for the configuration, the log and the sandboxes. Only administrators can open it.

.PARAMETER Uninstall
Ends the machine's tasks, and removes the service and the programs. Keeps the data folder.
#>
#Requires -Version 5.1
#Requires -RunAsAdministrator
[CmdletBinding()]
param(
    [string]$Programs = "$env:ProgramFiles\Mezzo",
    [string]$Data = "$env:ProgramData\Mezzo",
    [switch]$Uninstall
)
$ErrorActionPreference = 'Stop'

$name = 'mezzo-agent'
$eventSource = "HKLM:\SYSTEM\CurrentControlSet\Services\EventLog\Application\$name"
$service = Get-Service $name -ErrorAction SilentlyContinue
$wasRunning = $service -and $service.Status -ne 'Stopped'
$system, $administrators = 'S-1-5-18', 'S-1-5-32-544'

function Invoke-Program($Program) {
    & $Program @args | Out-Host
    if ($LASTEXITCODE -ne 0) { throw "$Program $args failed with exit code $LASTEXITCODE" }
}

# Set-InPath adds the programs to the machine's PATH, or takes them out. It leaves %VARIABLES% in other entries as they are.
function Set-InPath([bool]$Wanted) {
    $key = 'HKLM:\SYSTEM\CurrentControlSet\Control\Session Manager\Environment'
    $path = (Get-Item $key).GetValue('Path', '', 'DoNotExpandEnvironmentNames')
    $folders = @($path -split ';' | Where-Object { $_ -and $_ -ne $Programs })
    if ($Wanted) { $folders += $Programs }
    Set-ItemProperty $key -Name Path -Value ($folders -join ';') -Type ExpandString
}

function Install-Data {
    if (Test-Path $Data) {
        # Every user can make folders in ProgramData, and whoever writes the configuration controls the machine.
        $owner = (Get-Acl $Data).GetOwner([Security.Principal.SecurityIdentifier]).Value
        if ($owner -notin $system, $administrators) { throw "$Data doesn't belong to the administrators: remove it, or pass another -Data" }
    } else {
        $acl = New-Object Security.AccessControl.DirectorySecurity
        $acl.SetSecurityDescriptorSddlForm('O:BAD:P(A;OICI;FA;;;SY)(A;OICI;FA;;;BA)')
        $folder = New-Object IO.DirectoryInfo $Data
        if ($PSVersionTable.PSEdition -eq 'Core') { [IO.FileSystemAclExtensions]::Create($folder, $acl) } else { $folder.Create($acl) }
    }
    New-Item "$Data\tls" -ItemType Directory -Force | Out-Null
    foreach ($file in 'agent.hcl', 'policies') {
        if (-not (Test-Path "$Data\$file")) { Copy-Item "$PSScriptRoot\$file" $Data -Recurse }
    }
}

# Each running task has a mezzo-init.exe. Windows can't replace a program that is running, but it can rename it.
function Install-Programs {
    New-Item $Programs -ItemType Directory -Force | Out-Null
    foreach ($program in Get-ChildItem "$PSScriptRoot\*.exe") {
        $target = Join-Path $Programs $program.Name
        if (Test-Path $target) { Move-Item $target "$target.$([DateTime]::UtcNow.Ticks).old" }
        Copy-Item $program.FullName $target
    }
    Remove-Item "$Programs\*.old" -ErrorAction SilentlyContinue
    Set-InPath $true
}

function Install-Service {
    $command = '"{0}\mezzo-agent.exe" --service "{1}\agent.hcl"' -f $Programs, $Data
    New-Service $name -BinaryPathName $command -DisplayName 'Mezzo agent' -StartupType Automatic | Out-Null
    Invoke-Program sc.exe failure $name reset= 3600 actions= restart/5000
    Invoke-Program sc.exe failureflag $name 1
    New-Item $eventSource -Force | Out-Null
    Set-ItemProperty $eventSource -Name EventMessageFile -Value '%SystemRoot%\System32\EventCreate.exe' -Type ExpandString
}

if ($Uninstall) {
    if ($wasRunning) {
        Invoke-Program sc.exe control $name 128
        $service.WaitForStatus('Stopped', '00:05:00')
    }
    if ($service) { Invoke-Program sc.exe delete $name }
    Remove-Item $eventSource -ErrorAction SilentlyContinue
    Set-InPath $false
    foreach ($program in Get-ChildItem "$PSScriptRoot\*.exe") { Remove-Item (Join-Path $Programs "$($program.Name)*") }
    "Removed Mezzo. Its data is still in $Data."
    return
}

if ($PSScriptRoot -eq $Programs) { throw "unpack the zip file somewhere other than $Programs" }
Install-Data
if ($wasRunning) { Stop-Service $name }
Install-Programs
# The agent only starts plugins with the checksums in the lock file.
Invoke-Program "$Programs\mezzod.exe" plugin lock "$Data\agent.hcl"
if (-not $service) { Install-Service }
if ($wasRunning) { Start-Service $name }
"Installed Mezzo in $Programs; its configuration is in $Data."
if (-not $wasRunning) { "Edit $Data\agent.hcl, and then run: Start-Service $name" }
