// Compiled into the base assembly and into every module.
global using System;
global using System.Collections.Generic;
global using System.Linq;
global using System.Management.Automation;
global using System.Text.Json.Nodes;
global using Hvlab;
