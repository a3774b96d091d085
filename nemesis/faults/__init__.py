"""The injectors for each kind of fault. `nemesis.injector` defines their interface, and `registry` lists them."""
