using Hvlab.Windows;

namespace Microsoft.HyperV.PowerShell
{
    public sealed partial record VMHostSupportedVersion(string Name, Version Version, bool IsDefault, string ComputerName)
    {
        object Session => new Hvlab.Cim.CimSession(ComputerName);
    }
}

namespace Microsoft.HyperV.PowerShell.Commands
{
    public abstract class GetVMHostSupportedVersionBody : HostCmdlet
    {
        static readonly Dictionary<string, string> Origins = new()
        {
            ["3.1"] = "Server 2008 R2", ["4.0"] = "8/Server 2012", ["5.0"] = "8.1/Server 2012 R2",
            ["6.2"] = "10 1507/Server 2016 Technical Preview 3", ["7.0"] = "10 1511/Server 2016 Technical Preview 4",
            ["7.1"] = "Server 2016 Technical Preview 5", ["8.0"] = "10 Anniversary Update/Server 2016", ["8.1"] = "10 Creators Update",
            ["8.2"] = "10 Fall Creators Update/Server 1709", ["8.3"] = "10 April 2018 Update/Server 1803",
            ["9.0"] = "10 October 2018 Update/Server 2019", ["9.1"] = "10 May 2019 Update/Server 1903",
            ["9.2"] = "10 May 2020 Update/Server 2004", ["9.3"] = "10 (Manganese)", ["10.0"] = "Server 2022",
            ["11.0"] = "11 22H2", ["12.0"] = "Server 2025",
        };

        public SwitchParameter Default { get; set; }

        protected override void Process() => ForEachComputer(computer =>
        {
            var host = new Machine(computer.Name).Release;
            var newest = (computer.Api == null ? host : Release.Of(computer.Api.Get($"/cluster"))).VmVersions[^1];
            foreach (var version in host.VmVersions.Where(one => !Default || one == newest))
                WriteObject(new VMHostSupportedVersion($"Microsoft Windows {Origins[version]}", new(version), version == newest, computer.Name));
        });
    }

    public abstract class UpdateVMVersionBody : VMOperationCmdlet
    {
        public SwitchParameter Force { get; set; }

        protected override void Process(VirtualMachine vm)
        {
            if (!Confirm(vm.Name, "Update-VMVersion", Force)) return;
            Run(vm.Name, _ =>
            {
                var row = vm.Refresh();
                try
                {
                    vm.Api.Post($"/vms/{row.Str("name")}/upgrade");
                }
                catch (HvlabException error) when (error.Code == "vm-saved")
                {
                    Personality.RecordDifference("Update-VMVersion", "Only hvlab refuses to update a saved VM.");
                    throw;
                }
                vm.Refresh();
                return vm;
            });
        }
    }
}
