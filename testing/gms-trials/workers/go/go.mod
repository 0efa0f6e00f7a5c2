module gms.invalid/bench

go 1.19

require gms.invalid/gms v0.0.0

replace gms.invalid/gms => ../../../../clients/go
