"""Diagnoses the violations of replicated services. `rules` lists the causes, and says how to add one."""

from fencepost.diagnosis.clusters.diagnosis import Diagnosis
from fencepost.diagnosis.clusters.experiment import Experiment
from fencepost.diagnosis.clusters.rules import diagnose

__all__ = ["Diagnosis", "Experiment", "diagnose"]
