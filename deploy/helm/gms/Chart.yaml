apiVersion: v2
name: gms
description: Three GMS seeds, which give jobs and locks to an application's pods
version: 0.3.0
