# exit status 1
# standard input, document 1: the default network is not configured by an object: in the configuration file, set [default] transport = no-overlay and [no-overlay] outbound-snat and routing, then create a RouteAdvertisements with networkSelectionType DefaultNetwork and targetVRF default
