{"at_us":1798972045811553,"member":"b","addr":"127.0.0.1:11002","state":{"out":"failing"},"is_late":false}
{"at_us":1798972046147232,"member":"b","addr":"127.0.0.1:11002","state":"serving","is_late":false}
{"at_us":1798972046330023,"member":"b","addr":"127.0.0.1:11002","state":{"out":"draining"},"is_late":false}
{"at_us":1798972046912873,"member":"b","addr":"127.0.0.1:11002","state":"serving","is_late":false}
{"at_us":1798972047888465,"member":"b","addr":"127.0.0.1:11002","state":{"out":"quiet"},"is_late":false}
{"at_us":1798972048289329,"member":"b","addr":"127.0.0.1:11002","state":"serving","is_late":false}
{"at_us":1798972049485189,"member":"c","addr":"127.0.0.1:11003","state":{"out":"removed"},"is_late":false}
