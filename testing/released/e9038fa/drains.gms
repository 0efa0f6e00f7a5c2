member a
service web
host
