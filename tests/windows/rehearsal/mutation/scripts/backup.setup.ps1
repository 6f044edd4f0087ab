Export-VM vm1 -Path C:\ClusterStorage\Volume1\Backup\2020-01-01-020000
Export-VM vm1 -Path C:\ClusterStorage\Volume1\Backup\2020-01-02-020000
