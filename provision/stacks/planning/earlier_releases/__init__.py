"""Keep the tasks of stacks that earlier releases have deployed, while their files are unchanged.

``carry_over`` postpones the settings that those releases ignored, and ``earlier_reading`` keeps how
they merged several files. ``unreviewed`` finds those that ran without their ``.env``, and
``spec_settings`` compares Specs setting by setting.
"""
