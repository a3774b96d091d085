"""Diagnoses the violations of replicated services. `rules` lists the causes, and says how to add one."""

from fencepost.results.diagnosis.clusters.diagnosis import Diagnosis
from fencepost.results.diagnosis.clusters.experiment import Experiment
from fencepost.results.diagnosis.clusters.rules import diagnose

__all__ = ["Diagnosis", "Experiment", "diagnose"]
