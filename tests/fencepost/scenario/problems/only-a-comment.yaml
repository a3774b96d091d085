# nothing here
#! found an empty file; expected a scenario
