// Runs a PowerShell script on a loopback endpoint with Go's WinRM client, which logs in with NTLM.
// The password is in WINRM_PASSWORD.
package main

import (
	"flag"
	"log"
	"os"
	"time"

	"github.com/masterzen/winrm"
)

func main() {
	port := flag.Int("port", 0, "the endpoint's port")
	script := flag.String("script", "", "the script to run")
	flag.Parse()

	endpoint := &winrm.Endpoint{Host: "127.0.0.1", Port: *port, Timeout: 5 * time.Minute}
	parameters := *winrm.DefaultParameters
	parameters.TransportDecorator = func() winrm.Transporter { return &winrm.ClientNTLM{} }
	client, err := winrm.NewClientWithParameters(endpoint, "Administrator", os.Getenv("WINRM_PASSWORD"), &parameters)
	if err != nil {
		log.Fatal(err)
	}
	exitCode, err := client.Run(winrm.Powershell(*script), os.Stdout, os.Stderr)
	if err != nil {
		log.Fatal(err)
	}
	os.Exit(exitCode)
}
